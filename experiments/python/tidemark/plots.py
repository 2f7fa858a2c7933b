"""A plot of a result, which can be shown and saved."""

import base64
import os
import tempfile
import webbrowser
from collections.abc import Sequence
from importlib import import_module
from pathlib import Path

from .command import call
from .errors import Error, FileError, UsageError, error_of
from .progress import in_notebook


class Plot:
    """A plot that the program drew. A notebook shows it as a cell's last value."""

    def __init__(
        self, svg: str, arguments: Sequence[str] | None, png: Path | None = None
    ) -> None:
        """`arguments` make `tidemark plot` draw it again; `None` if it cannot."""
        self.svg = svg
        """The plot as an SVG document."""
        self._arguments = arguments
        self._png = png

    def save(self, path: str | os.PathLike[str]) -> Path:
        """Writes a file that ends in .svg, .png or .pdf, and returns its path."""
        path = Path(path)
        try:
            if path.suffix == ".svg":
                path.write_text(self.svg, encoding="utf-8")
            elif path.suffix == ".png" and self._png and self._png.exists():
                path.write_bytes(self._png.read_bytes())
            elif self._arguments is not None:
                _draw(self._arguments, path)
            else:
                raise UsageError(
                    f"cannot write this plot to {path}; choose .svg or .png"
                )
        except OSError as error:
            raise FileError(f"cannot write {path}: {error.strerror}") from error
        return path

    def show(self) -> None:
        """Shows the plot in the notebook, or else in a browser."""
        if in_notebook():
            import_module("IPython.display").display(self)
            return
        # The browser reads the file after this returns, so it is not removed.
        path = self.save(Path(tempfile.mkdtemp(prefix="tidemark-"), "plot.svg"))
        if not webbrowser.open(path.as_uri()):
            raise Error(f"no browser was found; the plot is in {path}")

    def _repr_svg_(self) -> str:
        return self.svg

    def __repr__(self) -> str:
        return "<tidemark.Plot>"


def drawn(arguments: Sequence[str]) -> Plot:
    """The plot that `tidemark plot` draws with these arguments."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "plot.svg")
        _draw(arguments, path)
        return Plot(path.read_text(encoding="utf-8"), arguments)


def image(plot: Plot, name: str) -> str:
    """The plot as an HTML element. Notebooks remove inline SVG from untrusted files."""
    data = base64.b64encode(plot.svg.encode()).decode()
    source = f"data:image/svg+xml;base64,{data}"
    return f'<img alt="{name}" style="max-width: 100%" src="{source}">'


def _draw(arguments: Sequence[str], path: Path) -> None:
    ended = call(["plot", f"--out={path}", *arguments])
    if ended.is_interrupted:
        raise KeyboardInterrupt
    if ended.code != 0:
        raise error_of(ended.code, ended.message)
