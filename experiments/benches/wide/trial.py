"""One measurement of a job: it starts processes, and adds up what they cost."""

import ctypes
import os
import re
import shlex
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

LIMIT_S = 600
# Tidemark's exit codes for a command line or a plan that it does not accept.
REFUSALS = (2, 3)
PR_SET_CHILD_SUBREAPER = 36


class Failed(Exception):
    """A job did not do its work."""


class Refused(Failed):
    """The program does not accept a command line or a plan."""


class Missing(Exception):
    """A job needs a program that was not given, or is not installed."""


@dataclass
class Cost:
    """The CPU time of all counted processes, and the peak memory of the largest."""

    cpu_s: float = 0.0
    memory_mb: float = 0.0


@dataclass
class Trial:
    """A job's folder and size, and its cost so far."""

    program: Path
    size: int
    folder: Path
    # Holds the inputs that several jobs of this program use.
    shared: Path
    # The paths of other programs, by the option that gives them.
    tools: Mapping[str, Path | None]
    cost: Cost = field(default_factory=Cost)
    servers: int = 0

    def run(self, arguments: str, code: int = 0) -> str:
        """Runs Tidemark, counts its cost, and returns its output."""
        return self.execute([self.program, *shlex.split(arguments)], code)

    def execute(self, words: list[str | Path], code: int = 0) -> str:
        """Runs any program, counts its cost, and returns its output."""
        output = self.folder / "output.txt"
        self._finish(self._start(words, output), output, code)
        return output.read_text(errors="replace")

    @property
    def uncounted(self) -> "Trial":
        """This trial, for steps that prepare the job, drive it or check it."""
        return replace(self, cost=Cost())

    @contextmanager
    def serving(self, words: list[str | Path], ready: str) -> Iterator[str]:
        """Runs a server for the length of the block, and yields what it has printed up to the text `ready`."""
        output = self.folder / f"server-{self.servers}.txt"
        server = self._start(words, output)
        self.servers += 1
        try:
            deadline = time.monotonic() + LIMIT_S
            while ready not in (printed := output.read_text()):
                flags = os.WEXITED | os.WNOHANG | os.WNOWAIT
                if os.waitid(os.P_PID, server.pid, flags):
                    raise Failed(f"the server has ended: {printed}")
                if time.monotonic() > deadline:
                    raise Failed(f"the server is not ready: {printed}")
                time.sleep(0.05)
            yield printed
        finally:
            self.servers -= 1
            os.kill(server.pid, signal.SIGINT)
            self._finish(server, output, 0, 128 + signal.SIGINT, -signal.SIGINT)

    def prepared(self, prepare: Callable[["Trial"], object]) -> Path:
        """The folder in which `prepare` has run at this size. It runs only once, and is not counted."""
        folder = self.shared / f"{prepare.__name__}-{self.size}"
        if not (folder / "prepared").exists():
            folder.mkdir(exist_ok=True)
            prepare(replace(self.uncounted, folder=folder))
            (folder / "prepared").touch()
        return folder

    def tool(self, option: str) -> Path:
        path = self.tools[option]
        if path is None:
            raise Missing(f"needs `--{option}`")
        return path

    def _start(self, words: list[str | Path], output: Path) -> subprocess.Popen[bytes]:
        with output.open("w") as out, output.with_suffix(".err").open("w") as errors:
            try:
                return subprocess.Popen(
                    words,
                    cwd=self.folder,
                    stdin=subprocess.DEVNULL,
                    stdout=out,
                    stderr=errors,
                )
            except FileNotFoundError:
                raise Missing(f"needs `{words[0]}`") from None

    def _finish(
        self, child: subprocess.Popen[bytes], output: Path, *codes: int
    ) -> None:
        timer = threading.Timer(LIMIT_S, os.kill, (child.pid, signal.SIGKILL))
        timer.start()
        try:
            _, status, usage = os.wait4(child.pid, 0)
        finally:
            timer.cancel()
        child.returncode = os.waitstatus_to_exitcode(status)
        usages = [usage]
        # Unless a server runs, all other children are processes that the command has left behind.
        with suppress(ChildProcessError):
            while self.servers == 0:
                usages.append(os.wait4(-1, 0)[2])
        for usage in usages:
            self.cost.cpu_s += usage.ru_utime + usage.ru_stime
            self.cost.memory_mb = max(self.cost.memory_mb, usage.ru_maxrss / 1024)
        if child.returncode not in codes:
            printed = output.read_text() + output.with_suffix(".err").read_text()
            failure = Refused if child.returncode in REFUSALS else Failed
            raise failure(f"exit code {child.returncode}\n{printed[-1500:]}")


def expect(what: str, found: float, at_least: float) -> None:
    """Fails the job if it has done too little."""
    if found < at_least:
        raise Failed(f"{what}: {found:g}, but at least {at_least:g} were expected")


def number_before(words: str, printed: str) -> int:
    """The first number in an output that these words follow, or 0. `words` is a regular expression."""
    found = re.search(rf"(\d[\d,]*) (?:{words})\b", printed)
    return int(found[1].replace(",", "")) if found else 0


def adopt_orphans() -> None:
    """Makes this process the parent of those that a command leaves behind, so that their time counts."""
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.prctl(PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1)) != 0:
        raise OSError(ctypes.get_errno(), "cannot adopt processes")
