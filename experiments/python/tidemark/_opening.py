"""The opening of a report, as HTML for a notebook and as plain text.

The opening runs from `<header>` to the end of the first section, in the reports of all
releases. It has the question, the set-up, the problems and the main figures.
"""

from __future__ import annotations

import html
import re
from dataclasses import dataclass
from html.parser import HTMLParser


@dataclass(frozen=True)
class Opening:
    """What a report begins with, without its plot."""

    html: str
    """HTML that needs no style sheet."""
    text: str
    """A line for each paragraph, and for each row of a table."""


def opening_of(page: str) -> Opening:
    """Takes the opening from the text of a `report.html`."""
    reader = _Reader()
    reader.feed(page.partition("<header>")[2].partition("</section>")[0])
    reader.close()
    lines = "".join(reader.text).splitlines()
    text = "\n".join(line.rstrip() for line in lines if line.strip())
    return Opening("".join(reader.html), text.replace("\N{NO-BREAK SPACE}", " "))


class _Reader(HTMLParser):
    """Copies the elements that a notebook can show, and styles each one itself."""

    def __init__(self) -> None:
        super().__init__()
        self.html: list[str] = []
        self.text: list[str] = []
        # For each open element, the tag that ends its copy; empty if it has no copy.
        self._end_tags: list[str] = []
        self._open_hidden = 0
        self._row: list[str] | None = None
        self._rows: list[list[str]] = []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        if tag in _HIDDEN:
            self._open_hidden += 1
        if self._open_hidden:
            return
        if tag == "br":
            self.html.append("<br>")
            self._write("\n")
        if tag in _WITHOUT_END_TAG:
            return
        if tag in ("tr", "dt"):
            self._end_row()
            self._row = []
        if tag in ("th", "td", "dt", "dd") and self._row is not None:
            self._row.append("")
        start, end = _copy(tag, {name: value or "" for name, value in attrs})
        self.html.append(start)
        self._end_tags.append(end)

    def handle_endtag(self, tag: str) -> None:
        if self._open_hidden:
            self._open_hidden -= tag in _HIDDEN
            return
        if self._end_tags and tag not in _WITHOUT_END_TAG:
            self.html.append(self._end_tags.pop())
        if tag in ("table", "dl"):
            self._end_row()
            self.text.append("\n" + _aligned(self._rows))
            self._rows = []
        elif tag in _BLOCKS:
            self._write("\n")

    def handle_data(self, data: str) -> None:
        if not self._open_hidden:
            self.html.append(html.escape(data))
            self._write(data)

    def close(self) -> None:
        super().close()
        self.html.extend(reversed(self._end_tags))

    def _write(self, text: str) -> None:
        """Adds plain text to the open cell of a table, or else to the open line."""
        if self._row:
            self._row[-1] += text
        else:
            self.text.append(text)

    def _end_row(self) -> None:
        if self._row:
            self._rows.append(self._row)
        self._row = None


def _copy(tag: str, attributes: dict[str, str]) -> tuple[str, str]:
    """The start tag and the end tag that stand for an element in a notebook."""
    classes = attributes.get("class", "").split()
    if "term" in classes:
        # The link would lead nowhere, but its title has the definition.
        return f'<abbr title="{html.escape(attributes.get("title", ""))}">', "</abbr>"
    if tag not in _STYLES:
        return "", ""
    styles = [_STYLES[tag], *(_CLASS_STYLES.get(name, "") for name in classes)]
    style = "; ".join(filter(None, styles))
    kept = {"style": style}
    kept |= {name: attributes.get(name, "") for name in ("colspan", "rowspan")}
    written = "".join(
        f' {name}="{html.escape(value)}"' for name, value in kept.items() if value
    )
    copy = _RENAMED.get(tag, tag)
    return f"<{copy}{written}>", f"</{copy}>"


def _aligned(rows: list[list[str]]) -> str:
    """The rows of a table as text in columns. A cell may have several lines."""
    lines = []
    for row in rows:
        cells = [re.split("\n+", cell.strip("\n")) for cell in row]
        for line in range(max(map(len, cells))):
            lines.append([cell[line] if line < len(cell) else "" for cell in cells])

    # The last cell of a line needs no padding, so it does not widen its column.
    widths: dict[int, int] = {}
    for parts in lines:
        for column, part in enumerate(parts[:-1]):
            widths[column] = max(widths.get(column, 0), len(part))
    padded = (
        "  ".join(part.ljust(widths.get(place, 0)) for place, part in enumerate(parts))
        for parts in lines
    )
    return "".join(f"  {line}\n" for line in padded)


# Plots are added as images, and the small print is about using the report's links.
_HIDDEN = ("figure", "small", "svg", "script", "style")
_WITHOUT_END_TAG = ("br", "wbr", "hr", "img", "col", "input")
_BLOCKS = ("h1", "h2", "h3", "p", "div", "pre", "li")
_CELL = "text-align: left; vertical-align: top; padding: 0.15em 1em 0.15em 0"
# The elements that are copied. Of any other element, only the content is.
_STYLES = {
    **dict.fromkeys(("h1", "h2", "h3"), "font-size: 1.15em; font-weight: bold"),
    **dict.fromkeys(("b", "strong", "i", "em", "code", "pre", "span", "div"), ""),
    **dict.fromkeys(("ul", "li", "thead", "tbody", "tr"), ""),
    "p": "margin: 0.4em 0",
    "table": "border-collapse: collapse; margin: 0.6em 0",
    "th": _CELL,
    "td": _CELL,
    "dl": "margin: 0.6em 0",
    "dt": "float: left; clear: left; width: 5em; font-weight: bold",
    "dd": "float: none; width: auto; margin: 0 0 0 5.5em; padding: 0",
}
# A heading would appear in the notebook's table of contents.
_RENAMED = {"h1": "p", "h2": "p", "h3": "p"}
_WRONG = "color: #d55e00"
_CLASS_STYLES = {
    **dict.fromkeys(("incident", "open", "alarming"), _WRONG),
    **dict.fromkeys(("muted", "note"), "opacity: 0.75"),
    **dict.fromkeys(("first", "question"), "font-weight: bold"),
    "value": "text-align: right; font-weight: bold; white-space: nowrap",
    "legend": "font-size: 0.85em",
}
