"""Jobs that make sweeps, and jobs that read them."""

import csv
import os
import shutil
from pathlib import Path

from job import Job
from runs import Run
from trial import Trial, expect, number_before

# Runs of ten operations, so that the cost is that of their number.
TINY = 'settle = "100ms"\nworkload.keys = 3\nclient.rate = 10\n'
FIVE_CELLS = Run(TINY + '[vary]\n"cluster.nodes" = [3, 4, 5, 6, 7]', seconds=1)
FIGURE = "latency_get_ok_p99_ms"


def expect_runs(sweep: Path, runs: int) -> None:
    with (sweep / "cells.csv").open() as file:
        found = {(row["cell"], row["seed"]) for row in csv.DictReader(file)}
    expect("runs", len(found), runs)


def dynamo(trial: Trial) -> None:
    trial.run(f"run dynamo --seeds {trial.size}")
    expect_runs(trial.folder / "results/latest", 24 * trial.size)


def many_seeds(trial: Trial) -> None:
    FIVE_CELLS.write(trial)
    trial.run(f"run plan.toml --seeds {trial.size // 5}")
    expect_runs(trial.folder / "results/latest", trial.size)


def many_cells(trial: Trial) -> None:
    sizes = list(range(100, 100 + trial.size // 2))
    axes = f'[vary]\n"replication.w" = [1, 2]\n"workload.value_bytes" = {sizes}'
    Run(TINY + axes, seconds=1).write(trial)
    trial.run("run plan.toml --seeds 2")
    expect_runs(trial.folder / "results/latest", 2 * trial.size)


def shards(trial: Trial) -> None:
    FIVE_CELLS.write(trial)
    for shard in "1/2", "2/2":
        trial.run(f"run plan.toml --seeds {trial.size // 5} --shard {shard}")


def merge(trial: Trial) -> None:
    folder = next(trial.prepared(shards).glob("results/*/shards-*"))
    trial.run(f"merge '{folder}'")
    expect_runs(trial.folder / "results/latest", trial.size)


def stored_sweep(trial: Trial) -> Path:
    return trial.prepared(merge) / "results/latest"


def observe(trial: Trial) -> None:
    printed = trial.run(f"observe '{stored_sweep(trial)}'")
    expect("seeds", number_before("seeds", printed), trial.size // 5)


def compare(trial: Trial) -> None:
    sweep = stored_sweep(trial)
    copy = shutil.copytree(sweep, trial.folder / "copy", copy_function=os.link)
    printed = trial.run(f"compare '{sweep}' '{copy}'")
    expect("seeds", number_before("seeds", printed), trial.size // 5)


def plot(name: str, options: str) -> Job:
    def work(trial: Trial) -> None:
        trial.run(f"plot '{stored_sweep(trial)}' {options} --data plot.csv")
        expect("points", (trial.folder / "plot.csv").read_text().count("\n") - 1, 5)

    return Job(f"sweep/{name}", 1000, "runs", work)


JOBS = [
    Job("sweep/dynamo", 5, "seeds", dynamo, has_two_sizes=False),
    Job("sweep/seeds", 300, "runs", many_seeds),
    Job("sweep/cells", 100, "cells", many_cells),
    Job("sweep/merge", 1000, "runs", merge),
    Job("sweep/observe", 1000, "runs", observe),
    Job("sweep/compare", 1000, "runs", compare),
    plot("plot", f"--y {FIGURE} --out plot.svg"),
    plot("plot-distribution", "--distribution read-latency --out plot.pdf"),
    plot("plot-time", "--x time --y availability --out plot.png"),
]
