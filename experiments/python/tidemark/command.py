"""Finds the program, calls it, and passes Ctrl-C on to it."""

import fcntl
import os
import re
import select
import shutil
import signal
import struct
import subprocess
import tempfile
import termios
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path

from .errors import ProcessError
from .progress import EMPTY, FULL, Progress


@dataclass(frozen=True)
class Ended:
    """How a call of the program ended."""

    code: int
    printed: str
    """Standard output."""
    message: str
    """Standard error, without the progress bar and colours."""

    @property
    def is_interrupted(self) -> bool:
        """Whether Ctrl-C ended it."""
        return self.code in (_INTERRUPTED, -signal.SIGINT)


def program() -> Path:
    """The program to run: `$TIDEMARK_PROGRAM`, this wheel's, or the one on the PATH."""
    if named := os.environ.get("TIDEMARK_PROGRAM"):
        if found := shutil.which(named):
            return Path(found).absolute()
        raise ProcessError(f"TIDEMARK_PROGRAM is {named!r}, which is not a program")
    site = Path(__file__).parent.parent
    for wheel in metadata.distributions(name="tidemark", path=[str(site)]):
        own = [site / file for file in wheel.files or [] if file.name == "tidemark"]
        # `pip install --target` moves the program without recording its new place.
        for path in [site / "bin" / "tidemark", *own]:
            if path.is_file():
                return path.resolve()
    if found := shutil.which("tidemark"):
        return Path(found).absolute()
    raise ProcessError(
        "the program tidemark was not found; install its wheel, put it on the PATH, "
        "or set TIDEMARK_PROGRAM to its path"
    )


def call(arguments: Sequence[str], progress: Progress | None = None) -> Ended:
    """Runs the program to its end. After Ctrl-C, waits for it to clean up."""
    executable = program()
    with tempfile.TemporaryFile() as printed, closing(_Terminal(progress)) as terminal:
        try:
            # The first word begins the commands that reports offer for a replay.
            process = subprocess.Popen(
                ["tidemark", *arguments],
                executable=executable,
                stdin=subprocess.DEVNULL,
                stdout=printed,
                stderr=terminal.device,
                env=os.environ | {"TERM": "xterm"},
            )
        except OSError as error:
            raise ProcessError(f"cannot start {executable}: {error}") from error
        code = _wait(process, terminal)
        printed.seek(0)
        return Ended(code, os.fsdecode(printed.read()), terminal.message())


class _Terminal:
    """The program's standard error. It draws a progress bar only on a terminal."""

    def __init__(self, progress: Progress | None) -> None:
        self._progress = progress
        self._lines: list[str] = []
        self._rest = b""
        self._reader, self.device = os.openpty()
        size = struct.pack("4H", 24, _COLUMNS, 0, 0)
        fcntl.ioctl(self.device, termios.TIOCSWINSZ, size)

    def close(self) -> None:
        """Closes the terminal, and removes the progress bar."""
        os.close(self._reader)
        os.close(self.device)
        if self._progress:
            self._progress.clear()

    def follow(self, process: "subprocess.Popen[bytes]") -> int:
        """Reads until the process has ended, and returns its exit code."""
        waiting = select.poll()
        waiting.register(self._reader, select.POLLIN)
        while True:
            code = process.poll()
            if waiting.poll(_POLL_MS if code is None else 0):
                self._take(os.read(self._reader, 65_536))
            elif code is not None:
                return code

    def message(self) -> str:
        """All that was written, except for the progress bar."""
        lines = [*self._lines, _visible(self._rest)]
        text = "\n".join(line.removeprefix("tidemark: ") for line in lines).strip()
        return text.removesuffix("For more information, try '--help'.").strip()

    def _take(self, data: bytes) -> None:
        *lines, rest = (self._rest + data).split(b"\r\n")
        self._lines += map(_visible, lines)
        self._rest = rest[max(rest.rfind(_ERASE), 0) :]
        bar = _BAR.match(_plain(self._rest)[:_COLUMNS])
        if bar and self._progress:
            self._progress.show(bar[1], bar[2], bar[3].strip())


def _wait(process: "subprocess.Popen[bytes]", terminal: _Terminal) -> int:
    try:
        return terminal.follow(process)
    except BaseException as error:
        # A terminal signals the program too. Two signals within a second count as one.
        process.send_signal(signal.SIGINT)
        try:
            terminal.follow(process)
        finally:
            # The program is still running only if the wait was interrupted again.
            process.kill()
            process.wait()
        if isinstance(error, KeyboardInterrupt):
            return _INTERRUPTED
        raise


def _plain(line: bytes) -> str:
    """What follows the last erasure, without colours."""
    text = line.rpartition(_ERASE)[2].decode(errors="replace")
    return re.sub(r"\x1b\[[0-9;]*[A-Za-z]|\r", "", text)


def _visible(line: bytes) -> str:
    """The line without a bar at its start. A bar is padded to the terminal's width."""
    text = _plain(line)
    return text[_COLUMNS:] if _BAR.match(text) else text


_BAR = re.compile(f"(.*) ([{FULL}{EMPTY}]{{40}}) (.*)")
_COLUMNS = 300
_ERASE = b"\x1b[2K"
_INTERRUPTED = 130
_POLL_MS = 20
