"""Shows the program's progress bar in a terminal or in a notebook."""

import html
import shutil
import sys
from importlib import import_module
from typing import Any

FULL, EMPTY = "█", "░"


def in_notebook() -> bool:
    """Whether this process is the kernel of a notebook."""
    ipython = sys.modules.get("IPython")
    return ipython is not None and hasattr(ipython.get_ipython(), "kernel")


class Progress:
    """A line that is updated in place. In a log file, it shows nothing."""

    def __init__(self) -> None:
        self._line = ""
        self._output: Any = None

    def show(self, name: str, bar: str, status: str) -> None:
        """Shows the bar, which consists of `FULL` and `EMPTY`."""
        line = f"{name} {bar[1::2]} {status}"
        if line == self._line:
            return
        self._line = line
        if in_notebook():
            element = f'<progress value="{bar.count(FULL)}" max="{len(bar)}">'
            page = f"{html.escape(name)} {element}</progress> {html.escape(status)}"
            self._display({"text/plain": line, "text/html": page})
        else:
            self._write(line[: shutil.get_terminal_size().columns - 1])

    def clear(self) -> None:
        """Removes the line."""
        if self._output is not None:
            self._display({"text/plain": ""})
        elif self._line:
            self._write("")

    def _display(self, formats: dict[str, str]) -> None:
        if self._output is None:
            display = import_module("IPython.display").display
            self._output = display(formats, raw=True, display_id=True)
        else:
            self._output.update(formats, raw=True)

    def _write(self, line: str) -> None:
        if sys.stderr is not None and sys.stderr.isatty():
            print(f"\r\x1b[2K{line}", end="", file=sys.stderr, flush=True)
