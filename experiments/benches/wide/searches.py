"""Jobs that look for bugs: `tidemark fuzz` and `tidemark test`."""

import json

from job import Job
from trial import Trial, expect, number_before

RATE = 100


def fuzz(trial: Trial, strategy: str = "") -> None:
    printed = trial.run(f"fuzz {strategy} --from 1 --seeds {trial.size}")
    expect("plans", number_before("plans", printed), 0.9 * trial.size)


def fuzz_python(trial: Trial) -> None:
    trial.uncounted.run("node new --strategy protocol --language python")
    fuzz(trial, "idea.py")


def test(workload: str, size: int, options: str = "") -> Job:
    def work(trial: Trial) -> None:
        trial.uncounted.run(f"node new -w {workload}")
        printed = trial.run(
            f"test -w {workload} --bin ./node.py --node-count 3 --rate {RATE} --time-limit {trial.size / RATE} --json {options}"
        )
        expect(
            "requests",
            json.loads(printed)[0]["figures"]["operations"],
            0.8 * trial.size,
        )

    return Job(f"test/{workload}", size, "requests", work)


JOBS = [
    Job("fuzz/store", 200, "seeds", fuzz),
    Job("fuzz/python", 50, "seeds", fuzz_python),
    test("broadcast", 4000),
    test("pn-counter", 8000),
    test("lin-kv", 8000),
    test("kafka", 8000),
    test("txn-rw-register", 8000, "--consistency-models read-committed"),
]
