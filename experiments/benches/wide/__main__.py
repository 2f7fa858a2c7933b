"""Times Tidemark's features through each of its interfaces, at two sizes, and prints tables in Markdown.

Run it with the Python that `.ci/clients` installs. It needs Linux. `docs/benchmarks.md` explains the tables. The exit code is 1 if a job
of the program did not do its work.
"""

import argparse
import os
import re
import signal
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

import checks
import inputs
import runs
import searches
import servers
import stored
import sweeps
import table
from job import Job, Work
from table import Measured, Row, Series
from trial import Failed, Missing, Refused, Trial, adopt_orphans

JOBS = [
    job
    for module in (runs, inputs, sweeps, stored, checks, searches, servers)
    for job in module.JOBS
]
TOOLS = {
    "porcupine": "a program that checks a `jsonl` history of registers with Porcupine, and exits with 0 if it is linearizable",
    "turmoil": "the program of ../turmoil",
    "rust-client": "the example `load` of tidemark-client",
}
FAILED, REFUSED = "failed", "refused"


@dataclass(frozen=True)
class Subject:
    """A build of Tidemark, and the folder in which its jobs run."""

    program: Path
    scratch: Path
    tools: dict[str, Path | None]

    def measure(self, name: str, work: Work, size: int, series: Series) -> None:
        """Adds a cost or a problem to the series."""
        if series.problem:
            return
        with tempfile.TemporaryDirectory(dir=self.scratch) as folder:
            trial = Trial(self.program, size, Path(folder), self.scratch, self.tools)
            try:
                work(trial)
                series.costs.append(trial.cost)
            except Missing as error:
                series.problem = str(error)
            except (Failed, OSError) as error:
                series.problem = REFUSED if isinstance(error, Refused) else FAILED
                print(f"{name} with {self.program}: {error}", file=sys.stderr)


def measure(job: Job, subjects: list[Subject], rounds: int) -> list[Measured]:
    """All that is compared takes turns, so that a change in the machine's speed affects both sides."""
    results = [Measured() for _ in subjects]
    turns = []
    for subject, measured in zip(subjects, results, strict=True):
        if job.has_two_sizes:
            turns.append((subject, job.work, job.size // 10, measured.small))
        turns.append((subject, job.work, job.size, measured.large))
        if job.beside:
            turns.append((subject, job.beside.work, job.size, measured.yardstick))
    for _ in range(rounds):
        for subject, work, size, series in turns:
            subject.measure(job.name, work, size, series)
        turns.reverse()
    return results


def version(program: Path) -> str:
    return subprocess.check_output([program, "--version"], text=True).strip()


def processor() -> str:
    names = re.findall(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    return f"{next(iter(names), 'unknown')}, {os.cpu_count()} cores"


def existing(text: str) -> Path:
    if not Path(text).is_file():
        raise argparse.ArgumentTypeError(f"there is no file {text}")
    return Path(text).resolve()


def job_prefix(text: str) -> str:
    if not any(job.name.startswith(text) for job in JOBS):
        names = " ".join(job.name for job in JOBS)
        raise argparse.ArgumentTypeError(
            f"no job begins with {text}; choose from: {names}"
        )
    return text


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("program", type=existing, help="the `tidemark` to measure")
    add(
        "jobs",
        nargs="*",
        type=job_prefix,
        help="the beginnings of names, like check/ or run/raft; by default all jobs",
    )
    add("--baseline", type=existing, help="another `tidemark` to compare with")
    add(
        "--rounds",
        type=int,
        choices=range(1, 10),
        default=1,
        metavar="N",
        help="give the medians of N measurements",
    )
    add(
        "--small",
        action="store_true",
        help="only try whether each job works, at its small size",
    )
    for option, text in TOOLS.items():
        add(f"--{option}", dest=option, type=existing, metavar="PATH", help=text)
    return parser.parse_intermixed_args()


def main() -> int:
    options = parse_options()
    tools = {option: vars(options)[option] for option in TOOLS}
    programs = [options.program, *filter(None, [options.baseline])]
    jobs = [job for job in JOBS if job.name.startswith(tuple(options.jobs or [""]))]
    if options.small:
        jobs = [job.shrunk() for job in jobs]
    # The shim of a version manager can take longer to start than a node in Python runs.
    os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    # A script starts its background commands with SIGINT ignored. Servers would inherit that, and never end.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    adopt_orphans()
    with tempfile.TemporaryDirectory(prefix="tidemark-wide-") as scratch:
        subjects = [
            Subject(program, Path(tempfile.mkdtemp(dir=scratch)), tools)
            for program in programs
        ]
        versions = [version(program) for program in programs]
        print(*table.opening(versions, processor(), options.rounds), sep="\n")
        rows = []
        for job in jobs:
            own, *baseline = measure(job, subjects, options.rounds)
            rows.append(Row(job, own, next(iter(baseline), None)))
            print(table.growth_line(rows[-1]), flush=True)
    if any(job.beside for job in jobs):
        print(*table.ratio_table(rows, len(programs) > 1), sep="\n")
    problems = {series.problem for row in rows for series in vars(row.own).values()}
    return int(not problems.isdisjoint([FAILED, REFUSED]))


if __name__ == "__main__":
    sys.exit(main())
