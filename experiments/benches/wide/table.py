"""The measurements of a job, and their tables in Markdown."""

import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from statistics import median

from job import Job
from trial import Cost

LINEAR_UP_TO = 1.15


@dataclass
class Series:
    """The cost of some work in each round, or why it has none."""

    costs: list[Cost] = field(default_factory=list)
    problem: str = ""

    @property
    def is_measured(self) -> bool:
        return bool(self.costs) and not self.problem

    @property
    def cpu_s(self) -> float:
        return median(cost.cpu_s for cost in self.costs)

    @property
    def memory_mb(self) -> float:
        return median(cost.memory_mb for cost in self.costs)

    def cpu_over(self, other: "Series") -> float:
        """The median of the ratios within each round."""
        pairs = zip(self.costs, other.costs, strict=True)
        return median(own.cpu_s / others.cpu_s for own, others in pairs)


@dataclass
class Measured:
    """A job with one program."""

    small: Series = field(default_factory=Series)
    large: Series = field(default_factory=Series)
    yardstick: Series = field(default_factory=Series)


@dataclass
class Row:
    job: Job
    own: Measured
    baseline: Measured | None


def opening(versions: Sequence[str], processor: str, rounds: int) -> Iterator[str]:
    """The page up to the first row. `versions` has the program's version, and that of the baseline if there is one."""
    yield "# Speed\n"
    yield "[The wide benchmark](benchmarks.md#the-wide-benchmark) wrote this page. MB is the peak memory of the largest process.\n"
    for role, version in zip(["Program", "Baseline"], versions, strict=False):
        yield f"- {role}: {version}"
    yield f"- Processor: {processor}\n- Rounds: {rounds}\n\n## Growth\n"
    titles = ["job", "size", "CPU s at a tenth", "CPU s", "MB", "exponent"]
    if len(versions) > 1:
        titles += ["baseline: CPU s", "MB", "exponent", "times as fast"]
    yield from head(titles)


def growth_line(row: Row) -> str:
    small, large = row.own.small, row.own.large
    cells = [f"`{row.job.name}`", f"{row.job.size:,} {row.job.unit}"]
    cells += [f"{small.cpu_s:.2f}" if small.is_measured else "", *growth(row.own)]
    if row.baseline:
        has_both = large.is_measured and row.baseline.large.is_measured
        speed = f"{row.baseline.large.cpu_over(large):.2f}" if has_both else ""
        cells += [*growth(row.baseline), speed]
    return line(cells)


def growth(measured: Measured) -> list[str]:
    small, large = measured.small, measured.large
    if problem := small.problem or large.problem:
        return [problem, "", ""]
    cells = [f"{large.cpu_s:.2f}", f"{large.memory_mb:,.0f}"]
    if not small.is_measured:
        return [*cells, ""]
    exponent = round(math.log10(large.cpu_over(small)), 2)
    mark = "**" if exponent > LINEAR_UP_TO else ""
    return [*cells, f"{mark}{exponent:.2f}{mark}"]


def ratio_table(rows: Sequence[Row], has_baseline: bool) -> Iterator[str]:
    titles = ["job", "divided by", "ratio of CPU time", "ratio of memory"]
    yield "\n## Beside other work\n"
    yield from head(titles + ["baseline: CPU time", "memory"] * has_baseline)
    for row in rows:
        if row.job.beside:
            cells = [f"`{row.job.name}`", row.job.beside.title, *ratios(row.own)]
            yield line(cells + (ratios(row.baseline) if row.baseline else []))


def ratios(measured: Measured) -> list[str]:
    large, yardstick = measured.large, measured.yardstick
    if problem := large.problem or yardstick.problem:
        return [problem, ""]
    memory = large.memory_mb / yardstick.memory_mb
    return [f"{large.cpu_over(yardstick):.2f}", f"{memory:.2f}"]


def head(titles: Sequence[str]) -> Iterator[str]:
    yield line(titles)
    yield "|" + "---|" * len(titles)


def line(cells: Iterable[str]) -> str:
    return f"| {' | '.join(cells)} |"
