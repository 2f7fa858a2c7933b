"""Jobs of `tidemark check`: each format and each model."""

from dataclasses import dataclass
from pathlib import Path

import histories
from job import Job, Yardstick
from trial import Trial, expect, number_before


@dataclass(frozen=True)
class Check:
    """A generated history, and how it is checked."""

    model: histories.Model = histories.register
    format: str = "jsonl"
    clients: int = 10
    timeouts: float = 0.0
    options: str = ""
    code: int = 0

    def __call__(self, trial: Trial) -> None:
        printed = trial.run(f"check {self.write(trial)} {self.options}", self.code)
        expect("checked", number_before("operations|transactions", printed), trial.size)

    def with_porcupine(self, trial: Trial) -> None:
        trial.execute([trial.tool("porcupine"), self.write(trial)], self.code)

    def write(self, trial: Trial) -> Path:
        history = histories.operations(
            self.model, trial.size, self.clients, self.timeouts
        )
        with (trial.folder / "history").open("w") as file:
            file.writelines(
                f"{line}\n" for line in histories.FORMATS[self.format](history)
            )
        return Path("history")


def job(name: str, check: Check, size: int = 200_000) -> Job:
    return Job(f"check/{name}", size, "operations", check)


def beside_porcupine(name: str, check: Check) -> Job:
    yardstick = Yardstick("Porcupine", check.with_porcupine)
    return Job(f"check/{name}", 100_000, "operations", check, yardstick)


LEVELS = "--consistency-models read-atomic,causal"
JOBS = [
    beside_porcupine("timeouts", Check(timeouts=0.02)),
    beside_porcupine("100-clients", Check(clients=100, timeouts=0.02)),
    job("invalid", Check(histories.stale_register, timeouts=0.02, code=1)),
    job("metrics", Check(options="--metrics"), 100_000),
    job("cas-register", Check(histories.cas_register, timeouts=0.002)),
    job("counter", Check(histories.counter)),
    job("set", Check(histories.growing_set)),
    job("kv-append", Check(histories.kv_append, "porcupine-kv")),
    *(
        job(name, Check(format=name))
        for name in ["edn", "jepsen-json", "jepsen-txt", "jepsen-log"]
    ),
    job("transactions", Check(histories.transactions, options=LEVELS), 100_000),
    job(
        "transactions-timeouts",
        Check(histories.transactions, "edn-transactions", 10, 0.01, LEVELS),
        100_000,
    ),
]
