"""What a row of the benchmark measures."""

from collections.abc import Callable
from dataclasses import dataclass, replace

from trial import Trial

# Does a job at the trial's size, and raises `Failed` unless the output shows that the work was done.
Work = Callable[[Trial], object]


@dataclass(frozen=True)
class Yardstick:
    """Other work of the same size, by whose cost a job's cost is divided."""

    title: str
    work: Work


@dataclass(frozen=True)
class Job:
    """Work that is measured at a tenth of `size`, and at `size`."""

    name: str
    size: int
    unit: str
    work: Work
    beside: Yardstick | None = None
    has_two_sizes: bool = True

    def shrunk(self) -> "Job":
        """The job at its small size alone."""
        return replace(self, size=max(self.size // 10, 1), has_two_sizes=False)
