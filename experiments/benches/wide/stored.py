"""Jobs that read stored runs, from the command line, the web page and the Python package."""

import json
import os
import re
import shutil
import sys
import urllib.request
from pathlib import Path

from job import Job
from runs import BESIDE_PLAIN, RATE, Run
from sweeps import TINY, stored_sweep
from trial import Trial, expect, number_before

PACKAGE = Path(__file__).resolve().parents[2] / "python"


def with_history(trial: Trial) -> None:
    Run(options="")(trial)


def stored_run(trial: Trial) -> Path:
    return trial.prepared(with_history) / "results/latest"


def why(trial: Trial) -> None:
    expect(
        "mentions of a stale read",
        trial.run(f"why '{stored_run(trial)}'").count("stale"),
        1,
    )


def why_early(trial: Trial) -> None:
    printed = trial.run(f"why '{stored_run(trial)}' c3.20")
    expect("mentions of the operation", printed.count("c3.20"), 1)


def observe(trial: Trial) -> None:
    printed = trial.run(f"observe '{stored_run(trial)}' --json")
    expect("operations", json.loads(printed)["run"]["operations"], RATE * trial.size)


def check(trial: Trial) -> None:
    printed = trial.run(f"check '{stored_run(trial)}'", code=1)
    expect("checked", number_before("operations", printed), RATE * trial.size)


def many_results(trial: Trial) -> None:
    Run(TINY, seconds=1).write(trial)
    trial.run("run plan.toml")
    first = (trial.folder / "results/latest").resolve()
    for number in range(1, trial.size):
        shutil.copytree(first, f"{first}{number}", copy_function=os.link)


def list_results(trial: Trial) -> None:
    printed = trial.run(f"results list --out '{trial.prepared(many_results)}/results'")
    expect("lines", printed.count("\n"), trial.size)


def prune_results(trial: Trial) -> None:
    many_results(trial.uncounted)
    trial.run("results prune --keep 0")
    expect(
        "pruned results",
        trial.size - len(list(trial.folder.glob("results/*/*/ops.csv"))),
        trial.size,
    )


def serve(trial: Trial) -> None:
    results = trial.prepared(many_results) / "results"
    words: list[str | Path] = [
        trial.program,
        "serve",
        "--listen=127.0.0.1:0",
        "--out",
        results,
    ]
    with trial.serving(words, "http://") as printed:
        address = re.findall(r"http://[\d.:]+", printed)[0]
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(f"{address}/results") as page:
            expect("rows", page.read().count(b"report.html"), min(trial.size, 100))


def in_python(trial: Trial, expression: str) -> int:
    """Evaluates an expression with the package. The time for importing it is not counted."""
    script = (
        f"import sys, time; sys.path.insert(0, {str(PACKAGE)!r}); import tidemark.plans\n"
        f"print(time.process_time(), {expression})"
    )
    environment = f"TIDEMARK_PROGRAM={trial.program}"
    import_s, value = trial.execute(
        ["env", environment, sys.executable, "-c", script]
    ).split()
    trial.cost.cpu_s -= float(import_s)
    return int(value)


def python_history(trial: Trial) -> None:
    result = f"tidemark.open({str(stored_run(trial))!r})"
    rows = in_python(
        trial, f"min(len({result}.operations), len({result}.table('events')))"
    )
    expect("rows", rows, RATE * trial.size)


def python_sweep(trial: Trial) -> None:
    result = f"tidemark.open({str(stored_sweep(trial))!r})"
    expect("runs", in_python(trial, f"len({result}.runs)"), trial.size)


def python_run(trial: Trial) -> None:
    Run(TINY, seconds=1).write(trial)
    result = f"tidemark.run('plan.toml', seeds={trial.size}, keep=True)"
    expect("operations", in_python(trial, f"len({result}.operations)"), 5 * trial.size)


JOBS = [
    Job("stored/why", 200, "s", why, BESIDE_PLAIN),
    Job("stored/why-early", 200, "s", why_early, BESIDE_PLAIN),
    Job("stored/observe", 200, "s", observe),
    Job("stored/check", 200, "s", check),
    Job("stored/list", 2000, "results", list_results),
    Job("stored/prune", 1000, "results", prune_results),
    Job("stored/serve", 2000, "results", serve),
    Job("python/history", 200, "s", python_history),
    Job("python/sweep", 1000, "runs", python_sweep),
    Job("python/run", 200, "runs", python_run),
]
