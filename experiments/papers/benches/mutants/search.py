#!/usr/bin/env python3
"""Measures how soon `fuzz` finds each mistake in the protocols beside this file. Linux only."""

import argparse
import os
import re
import signal
import statistics
import subprocess
import sys
import tempfile
import time
import tomllib
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
CORRECT = ("none", "textbook")
# A program whose `fuzz` takes no strategy needs a plan for Python.
PYTHON_PLAN = f"""extends = "quickstart"
duration = "6s"
repair = []
fault = []
cluster.nodes = 3
storage.kind = "lsm"
client.rate = 20
workload = {{ keys = 10, deletes = 0.1 }}
replication = {{ kind = "python", file = "{HERE}/delta.py" }}
"""


@dataclass
class Mutant:
    program: Path
    protocol: str
    bug: str
    folder: Path

    def strategy(self) -> str:
        return str(HERE / "delta.py") if self.protocol == "delta" else self.protocol

    def call(
        self, arguments: list[str], limit_s: float, until_found: bool = False
    ) -> tuple[int, float, Path | None]:
        """Returns the exit code, the CPU seconds, and the plan of the first finding."""
        out = Path(tempfile.mkdtemp(dir=self.folder))

        def found() -> Path | None:
            plans = [it for it in out.rglob("[0-9]*.toml") if it.stat().st_size]
            return min(plans, key=lambda it: int(it.stem), default=None)

        with open(out / "log", "w") as log:
            child = subprocess.Popen(
                [self.program, *arguments, "--jobs=1", f"--out={out}"],
                env={**os.environ, "MUTANT": f"{self.protocol}/{self.bug}"},
                stdout=log,
                stderr=log,
            )
        spent = 0.0
        while child.poll() is None and spent < limit_s:
            time.sleep(0.05)
            spent = max(spent, cpu_seconds(child.pid))
            if until_found and found():
                break
        child.send_signal(signal.SIGKILL)
        if child.wait() not in (0, 5, 9, 10, -signal.SIGKILL):
            sys.exit((out / "log").read_text())
        return child.returncode, spent, found()

    def fuzz(self, first: int, seeds: int) -> list[str]:
        usage = subprocess.check_output([self.program, "fuzz", "--help"], text=True)
        plan = self.folder / "plan.toml"
        plan.write_text(PYTHON_PLAN)
        subject = [f"--plan={plan}"] if self.protocol == "delta" else []
        subject = [self.strategy()] if "[STRATEGY]" in usage else subject
        return ["fuzz", *subject, f"--from={first}", f"--seeds={seeds}"]

    def search(
        self, first: int, limit_s: float, seeds: int = 10**6
    ) -> tuple[float, int | None, list[int]]:
        """Returns the CPU seconds, the seed found, and those that fail without a mistake too."""
        spent, end = 0.0, first + seeds
        alarms: list[int] = []
        key = "options.bug" if self.protocol == "delta" else "bug"
        while spent < limit_s and first < end:
            arguments = self.fuzz(first, end - first)
            _, seconds, plan = self.call(arguments, limit_s - spent, until_found=True)
            if plan is None:
                break
            spent, first = spent + seconds, int(plan.stem) + 1
            control = ["run", str(plan), f"--set=replication.{key}=none"]
            if self.bug not in CORRECT and self.call(control, 600)[0] in (0, 10):
                return spent, first - 1, alarms
            alarms.append(first - 1)
        return float("inf"), None, alarms


def cpu_seconds(pid: int) -> float:
    try:
        ticks = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[11:15]
        lists = [it.read_text() for it in Path(f"/proc/{pid}/task").glob("*/children")]
    except OSError:
        return 0
    children = sum(cpu_seconds(int(it)) for it in " ".join(lists).split())
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK") + children


def bugs(protocol: str) -> list[str]:
    if protocol == "delta":
        text = (HERE / "delta.py").read_text()
        return ["none", *re.findall(r'^    "([a-z-]+)":', text, re.MULTILINE)]
    body = (HERE / f"{protocol}.rs").read_text().split("enum Bug {")[1].split("\n}")[0]
    names = re.findall(r"^    (\w+),", body, re.MULTILINE)
    return [re.sub(r"(?<!^)(?=[A-Z])", "-", it).lower() for it in names]


def measure(mutant: Mutant, given: argparse.Namespace) -> str:
    if given.mode == "test":
        code, seconds, _ = mutant.call(["test", mutant.strategy()], 600, True)
        return f"{'found' if code not in (0, 10) else f'exit {code}'}, {seconds:.1f} s"
    if given.mode == "alarms":
        return f"alarms {mutant.search(1, given.limit)[2]}"
    if given.mode == "time":
        runs: list[tuple[float, int | None, list[int]]] = []
        for turn in range(given.runs):
            # Once most searches have missed, the rest cannot change the median.
            if 2 * sum(it[1] is None for it in runs) <= given.runs:
                runs.append(mutant.search(1 + turn * 10**6, given.limit))
        times, seeds, alarms = zip(*runs, strict=True)
        median, count = statistics.median(times), sum(map(len, alarms))
        return f"{median:5.1f} s; seeds {list(seeds)}; {count} alarms"
    known = dict(it.split() for it in (HERE / "seeds.txt").read_text().splitlines())
    seed = known[f"{mutant.protocol}/{mutant.bug}"]
    if seed == "unknown" and given.mode == "replay":
        run = ["run", str(HERE / f"{mutant.protocol}-{mutant.bug}.toml")]
        control = mutant.call([*run, "--set=replication.bug=none"], 600)[0]
        if mutant.call(run, 600)[0] != 9 or control not in (0, 10):
            sys.exit(f"its plan does not show {mutant.bug}")
        return "no seed is known, but its plan shows it"
    if seed == "unknown":
        return "skipped: no seed is known"
    if given.mode == "replay":
        if mutant.bug == "no-write-back":
            code, _, path = mutant.call(["test", mutant.strategy()], 600)
            if code != 9 or path is None:
                sys.exit("the search of `test` misses ABD without its write-back")
        found = mutant.search(int(seed), 600, seeds=1)[1]
        return "found" if found else sys.exit(f"seed {seed} misses {mutant.bug}")
    _, seconds, path = mutant.call(mutant.fuzz(int(seed), 1), given.limit)
    plan = tomllib.loads(path.read_text()) if path else sys.exit("nothing was found")
    steps, faults = plan["workload"].get("step", []), plan.get("fault", [])
    return f"{len(steps) or 'random'} steps, {len(faults)} faults, {seconds:.1f} s"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the binary `mutants`")
    parser.add_argument("mode", choices=["time", "alarms", "test", "shrink", "replay"])
    parser.add_argument("only", nargs="*", help="like abd, or abd/tag-tie")
    parser.add_argument("--limit", type=float, default=60, help="in CPU seconds")
    parser.add_argument("--runs", type=int, default=3, help="searches for each mistake")
    parser.add_argument("--out", type=Path, help="a folder that keeps the results")
    given = parser.parse_args()
    for protocol in ["abd", "cops", "craq", "lease", "delta"]:
        for bug in bugs(protocol):
            name = f"{protocol}/{bug}"
            fits = given.mode == "test" or (bug in CORRECT) == (given.mode == "alarms")
            if fits and (not given.only or {protocol, name} & set(given.only)):
                with tempfile.TemporaryDirectory() as scratch:
                    folder = Path(given.out or scratch) / name
                    folder.mkdir(parents=True, exist_ok=True)
                    mutant = Mutant(given.program.resolve(), protocol, bug, folder)
                    print(f"{name:30} {measure(mutant, given)}", flush=True)


main()
