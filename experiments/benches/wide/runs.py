"""Jobs of `tidemark run` with a single run: workloads, faults, strategies, and the sizes of a cluster."""

import csv
import json
from dataclasses import dataclass
from pathlib import Path
from string import Template

from job import Job, Yardstick
from trial import Failed, Trial, expect, number_before

RATE = 500
TURMOIL_PLAN = Path(__file__).resolve().parents[1] / "turmoil/plan.toml"
# The operations that the store on turmoil and its plan make in a second.
TURMOIL_RATE = 750


@dataclass(frozen=True)
class Run:
    """`quickstart` without its fault, with some settings. These may use `$size`, and `$quarter` and `$half` of the load's time."""

    settings: str = ""
    # A figure that is above zero only if the feature was at work.
    shows: str = "availability"
    options: str = "--no-history"
    # How long the load lasts; by default, the size says it.
    seconds: int | None = None

    def __call__(self, trial: Trial) -> None:
        self.write(trial)
        trial.run(f"run plan.toml --jobs 1 {self.options}")
        operations = int(figure(trial, "availability")["count"])
        expect("operations", operations, 0.7 * RATE * (self.seconds or trial.size))
        expect(self.shows, float(figure(trial, self.shows)["value"] or 0), 1e-9)

    def write(self, trial: Trial) -> None:
        load_ms = 1000 * (self.seconds or trial.size)
        settings = Template(self.settings).substitute(
            size=trial.size, quarter=f'"{load_ms // 4}ms"', half=f'"{load_ms // 2}ms"'
        )
        calm = "" if "fault =" in settings else "fault = []"
        base = "" if "extends =" in settings else 'extends = "quickstart"'
        (trial.folder / "plan.toml").write_text(
            f'{base}\nbackend = "sim"\nduration = "{load_ms + 1000}ms"\n{calm}\n{settings}\n'
        )


def figure(trial: Trial, name: str) -> dict[str, str]:
    """A figure of the whole run, as a row of the newest result's table."""
    with (trial.folder / "results/latest/summary.csv").open() as file:
        for row in csv.DictReader(file):
            if (row["phase"], row["metric"]) == ("whole", name):
                return row
    raise Failed(f"the run has no figure {name}")


def promises(trial: Trial) -> None:
    Run("check_promises = true")(trial)
    verdict = json.loads((trial.folder / "results/latest/verdict.json").read_text())
    held = sum(claim["status"] == "held" for claim in verdict["claims"])
    expect("promises that held", held, 5)


def python_protocol(trial: Trial) -> None:
    trial.uncounted.run("node new --strategy protocol --language python")
    protocol = 'replication = { kind = "python", file = "idea.py", options = { r = 1, w = 1 } }'
    Run(f"repair = []\ncheck_promises = false\n{protocol}")(trial)


def bare_quorums(trial: Trial) -> None:
    trial.run(
        f"run '{TURMOIL_PLAN}' --no-history --set figures=reported --set duration={trial.size + 1}s"
    )
    operations = int(figure(trial, "availability")["count"])
    expect("operations", operations, TURMOIL_RATE * trial.size)


def turmoil(trial: Trial) -> None:
    printed = trial.execute([trial.tool("turmoil"), str(trial.size), "4"])
    operations = number_before("operations", printed)
    expect("operations", operations, TURMOIL_RATE * trial.size)


def job(name: str, settings: str, shows: str = "availability", size: int = 100) -> Job:
    return Job(f"run/{name}", size, "s", Run(settings, shows))


def scaled(name: str, size: int, unit: str, settings: str) -> Job:
    """A short run, in which something other than the time grows."""
    return Job(f"run/{name}", size, unit, Run(settings, seconds=4))


def during_half(fault: str) -> str:
    return f"fault = [{{ at = $quarter, for = $half, {fault} }}]\n"


def crashes(node: str) -> str:
    return f'fault = [{{ at = "2s", every = "2s", crash = "{node}", restart_after = "1s" }}]\n'


def workload(keys: str) -> str:
    return f"workload = {{ {keys} }}\n"


PLAIN = Run()
BESIDE_PLAIN = Yardstick("`run/plain`", PLAIN)
LEAN = Run('figures = "reported"')
CUT = during_half('partition = { isolate = "n3" }')
LOSS = during_half('links = "peers", loss = 0.1')
ZIPF = workload('kind = "zipf", keys = 100, reads = 0.5, value_bytes = 100')
MANY_KEYS = "workload.keys = ${size}00\n"
RAFT = 'repair = []\nreplication = { kind = "raft", n = 3 }\n'
SITES = 'cluster = { nodes = 6, sites = ["us-east-1", "eu-west-1", "us-west-2"] }\n'
JOBS = [
    Job("run/plain", 200, "s", PLAIN, Yardstick("a lean run", LEAN)),
    Job("run/lean", 400, "s", bare_quorums, Yardstick("turmoil", turmoil)),
    Job("run/history", 100, "s", Run(options="")),
    Job("run/promises", 200, "s", promises, BESIDE_PLAIN),
    Job("run/python", 50, "s", python_protocol, BESIDE_PLAIN),
    Job("run/real", 10, "s", Run(options="--backend real")),
    Job(
        "run/redis",
        20,
        "s",
        Run('extends = "redis"\nsettle = "1s"', options="--backend real"),
    ),
    Job(
        "run/partition",
        400,
        "s",
        Run(ZIPF + CUT, "cause_cut"),
        Yardstick("the calm run", Run(ZIPF)),
    ),
    job("loss", LOSS, "cause_dropped"),
    job("tcp", LOSS + "sim.tcp = true", "messages_touched"),
    job(
        "crashes",
        crashes("any") + "client = { failover = true, retries = 2 }",
        "cause_down",
    ),
    job(
        "repeated-cuts",
        'fault = [{ at = "2s", every = "200ms", for = "100ms", partition = { isolate = "n3" } }]',
        "cause_cut",
    ),
    job(
        "clock-skew",
        during_half('clock = { node = "n2", offset = "1s" }')
        + 'versioning.kind = "last-write"',
        "cause_skewed_clock",
    ),
    job("overload", during_half('slow = { node = "n2", factor = 100 }'), "stale"),
    job(
        "hints",
        'extends = "systems/dynamo-2007"\n'
        + MANY_KEYS
        + 'fault = [{ at = $quarter, crash = "n3", restart_after = $half }]',
        "hints_delivered",
    ),
    job(
        "anti-entropy",
        LOSS + MANY_KEYS + 'repair = [{ kind = "anti-entropy" }]',
        "sweep_repair_mended",
    ),
    job(
        "members",
        MANY_KEYS
        + 'cluster.spares = 1\nfault = [{ at = $quarter, join = "n6" }, { at = $half, leave = "n2" }]',
        "handed_over_keys",
    ),
    job("cassandra", 'extends = "systems/cassandra"\n' + CUT),
    job("raft", RAFT + crashes("leader"), "leader_changes_per_minute"),
    job("harpoon", 'extends = "systems/rasputin"\n' + MANY_KEYS + CUT),
    job("causal", SITES + CUT + 'repair = []\nreplication = { kind = "causal" }'),
    job("sessions", 'replication.session = "ask"\nclient.route = "random"'),
    job("siblings", ZIPF + LOSS + 'versioning.kind = "dotted"', "siblings"),
    job(
        "deletes",
        LOSS + 'workload.deletes = 0.2\ndeletion = { kind = "grace", after = "1s" }',
        "latency_delete_ok_p50_ms",
    ),
    job(
        "several-keys",
        "workload.keys_per_read = 3\nworkload.keys_per_write = 2",
        "multi_key_availability",
        60,
    ),
    job(
        "scans",
        workload('kind = "ycsb", preset = "e", scan_length = 3'),
        "nodes_per_scan",
        60,
    ),
    job(
        "counters",
        LOSS
        + workload('kind = "increments", keys = 20, by = "counter", quiet = "500ms"'),
    ),
    job(
        "compare-and-set",
        RAFT
        + workload('kind = "conditional", keys = 20, reads = 0.3, value_bytes = 16'),
    ),
    job(
        "histograms",
        workload('kind = "commands", type = "histogram", keys = 20, reads = 0.3'),
    ),
    job(
        "references",
        workload('kind = "references", keys = 100, reads = 0.5, value_bytes = 16'),
        "effect_before_cause",
    ),
    job(
        "probes",
        workload(
            'kind = "visibility-probe", immediate = 0.1, range = "50ms", value_bytes = 16'
        ),
        "stale",
    ),
    job("closed-loop", 'client = { arrivals = "closed", rate = 0, think = "25ms" }'),
    scaled("keys", 50_000, "keys", 'workload.keys = $size\nsim.service = "0s"'),
    scaled("bulk-load", 300_000, "keys", "workload.keys = $size\nsim.bulk_load = true"),
    scaled("values", 1_000_000, "bytes", "workload.value_bytes = $size"),
    scaled(
        "clients",
        1000,
        "clients",
        'client = { count = $size, rate = ${size}0 }\nsim.service = "0s"',
    ),
    scaled(
        "swim-nodes", 1000, "nodes", 'cluster.nodes = $size\nmembership.kind = "swim"'
    ),
    scaled(
        "raft-nodes",
        500,
        "nodes",
        'cluster.nodes = $size\nrepair = []\nreplication = { kind = "raft", n = 3, partitions = $size }',
    ),
]
