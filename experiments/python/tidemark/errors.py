"""Exceptions for the program's exit codes, and warnings."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .results import Result


class Error(Exception):
    """Tidemark failed. The text is the program's message."""

    code: int = 1
    """The exit code; negative if a signal ended the program."""
    result: Result | None = None
    """What the run left behind; `None` if it has no figures."""


class UsageError(Error):
    """An argument is wrong."""

    code = 2


class PlanError(Error):
    """The plan, or a change to it, is wrong."""

    code = 3


class FileError(Error):
    """A plan, result or file was not found, or cannot be read or written."""

    code = 4


class ProcessError(Error):
    """A process could not be started, or died."""

    code = 5


class VerdictError(Error):
    """The run is complete, but was not shown to meet its goals."""

    result: Result


class Missed(VerdictError):
    """A goal was missed, a limit exceeded, or a promise broken."""

    code = 9


class Undecided(VerdictError):
    """A goal could not be judged. A longer run or more seeds may decide it."""

    code = 10


class RunWarning(UserWarning):
    """The program printed a warning, such as about settings that it ignored."""


class VerdictWarning(RunWarning):
    """An oracle was not shown to hold, or a goal with `check=False`."""


def error_of(code: int, message: str, result: Result | None = None) -> Error:
    """The exception for an exit code."""
    kinds: list[type[Error]] = [UsageError, PlanError, FileError, ProcessError]
    if result is not None:
        kinds += [Missed, Undecided]
    kind = next((kind for kind in kinds if kind.code == code), Error)
    if code < 0:
        message = f"{message}\nsignal {-code} ended the program".strip()
    error = kind(message or f"the program ended with exit code {code}")
    error.code, error.result = code, result
    return error
