"""The axes of a sweep, as columns."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import polars as pl


def cells(manifest: Mapping[str, Any], taken: Collection[str]) -> pl.DataFrame:
    """A row for each cell, with its label and its case on each axis.

    An axis whose name is `taken` by another column is called `vary.<name>`.
    """
    import polars as pl

    sweep = manifest["sweep"]
    labels = [cell["label"] for cell in sweep["cells"]]
    columns = [pl.Series("cell", labels, pl.String)]
    for place, axis in enumerate(sweep["axes"]):
        name = axis["name"]
        cases = _cases(name, axis["cases"], manifest["plan_toml"])
        column = cases.gather([cell["cases"][place] for cell in sweep["cells"]])
        is_taken = name == "cell" or name in taken
        columns.append(column.alias(f"vary.{name}" if is_taken else name))
    return pl.DataFrame(columns)


def _cases(axis: str, labels: Sequence[str], plan: str) -> pl.Series:
    """The values of a setting, or the names of cases."""
    import polars as pl

    prefix = axis.rpartition(".")[2] + " = "
    if all(label.startswith(prefix) for label in labels):
        labels = [label.removeprefix(prefix) for label in labels]
    # Labels look the same for 1 and "1". Only the plan tells them apart.
    settings = plan.rpartition("\n[vary]\n")[2].partition("\n[")[0]
    unquoted = rf"""^["']?{re.escape(axis)}["']? = \[[^"'\[\]{{}}]*\]$"""
    if re.search(unquoted, settings, re.MULTILINE):
        if all(label in ("true", "false") for label in labels):
            return pl.Series([label == "true" for label in labels])
        for kind in (pl.Int64, pl.Float64):
            numbers: pl.Series = pl.Series(labels).cast(kind, strict=False)
            if numbers.null_count() == 0:
                return numbers
    return pl.Series(labels, dtype=pl.String)
