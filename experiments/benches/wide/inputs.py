"""Jobs whose size is that of a plan or of its files: traces, latencies, cells, predictions and rings."""

import random

from job import Job, Yardstick
from runs import RATE, Run, workload
from sweeps import expect_runs
from trial import Failed, Trial, expect, number_before

TRACE = workload('kind = "trace", file = "trace.csv", time_unit = "ms"')
CELLS = '[vary]\n"replication.r" = [1, 2]\n"replication.w" = [1, 2]'


def write_trace(trial: Trial, rows: int) -> None:
    draw = random.Random(1)
    with (trial.folder / "trace.csv").open("w") as file:
        file.write("time,op,key,size\n")
        for row in range(rows):
            kind = "get" if draw.random() < 0.9 else "put"
            key = draw.randrange(rows // 100)
            file.write(f"{1000 * row // RATE},{kind},user{key},100\n")


def write_latencies(trial: Trial) -> None:
    draw = random.Random(1)
    with (trial.folder / "rtt.csv").open("w") as file:
        file.write("rtt_ms\n")
        file.writelines(
            f"{draw.lognormvariate(1, 0.7):.3f}\n" for _ in range(trial.size)
        )


def expect_size_in(printed: str, trial: Trial) -> None:
    if f"{trial.size:,}" not in printed:
        raise Failed(f"the output does not mention {trial.size:,}: {printed}")


def check_trace(trial: Trial) -> None:
    write_trace(trial, trial.size)
    Run(TRACE, seconds=trial.size // RATE).write(trial)
    printed = trial.run("plan check plan.toml")
    rows = number_before("gets", printed) + number_before("puts", printed)
    expect("rows", rows, trial.size)


def replay_trace(trial: Trial) -> None:
    write_trace(trial, RATE * trial.size)
    Run(TRACE)(trial)


def sweep_with_latency(trial: Trial, latency: str) -> None:
    network = f'network = [{{ links = "peers", latency = {latency} }}]\n'
    Run(network + CELLS, seconds=2).write(trial)
    trial.run("run plan.toml --seeds 3 --jobs 1")
    expect_runs(trial.folder / "results/latest", 12)


def sweep_with_samples(trial: Trial) -> None:
    write_latencies(trial)
    sweep_with_latency(trial, '{ samples = { file = "rtt.csv" } }')


def sweep_with_formula(trial: Trial) -> None:
    sweep_with_latency(trial, '{ exponential = "3ms" }')


def check_cells(trial: Trial) -> None:
    rates, sizes = list(range(1, 1 + trial.size // 5)), list(range(100, 105))
    axes = f'[vary]\n"client.rate" = {rates}\n"workload.value_bytes" = {sizes}'
    Run(axes, seconds=2).write(trial)
    expect_size_in(trial.run("plan check plan.toml"), trial)


def script(trial: Trial) -> None:
    steps = ", ".join(
        f'{{ at = "{1000 + 1000 * number // RATE}ms", client = "c{1 + number % 15}", do = "{"get" if number % 2 else "put"}" }}'
        for number in range(trial.size)
    )
    settings = workload(
        f'kind = "script", keys = 1, value_bytes = 16, step = [{steps}]'
    )
    Run(settings, seconds=trial.size // RATE)(trial)


def predict_trials(trial: Trial) -> None:
    expect_size_in(
        trial.run(f"predict --latency lnkd-disk --trials {trial.size}"), trial
    )


def predict_from_file(trial: Trial) -> None:
    write_latencies(trial)
    expect_size_in(trial.run("predict --latency file:rtt.csv --trials 1000"), trial)


def show_ring(trial: Trial) -> None:
    printed = trial.run(
        f"ring show quickstart --backend sim --set cluster.nodes={trial.size} --keys {100 * trial.size}"
    )
    expect("lines", printed.count("\n"), trial.size)


def compare_rings(trial: Trial) -> None:
    expect_size_in(trial.run(f"ring compare quickstart --keys {trial.size}"), trial)


JOBS = [
    Job(
        "plan/latencies",
        100_000,
        "samples",
        sweep_with_samples,
        Yardstick("the sweep without a file", sweep_with_formula),
    ),
    Job("plan/trace", 1_000_000, "rows", check_trace),
    Job("plan/replay", 100, "s", replay_trace),
    Job("plan/cells", 250, "cells", check_cells),
    Job("plan/script", 10_000, "steps", script),
    Job("predict/trials", 5_000_000, "trials", predict_trials),
    Job("predict/file", 1_000_000, "samples", predict_from_file),
    Job("ring/show", 1000, "nodes", show_ring),
    Job("ring/compare", 300_000, "keys", compare_rings),
]
