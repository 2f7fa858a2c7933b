"""Writes the figures of many runs as one Parquet table, with a row for each run and a column for each figure.

It takes runs, sweeps, and folders that hold them. A sweep's axes become columns too. `count_<figure>` is the number of observations behind
a figure.
"""

import argparse
import json
import sys
from pathlib import Path

import polars as pl

FIGURES = {"metric": pl.String, "value": pl.Float64, "count": pl.Int64}


def results(folder):
    """The runs and sweeps in a folder, without the runs inside a sweep."""
    if (folder / "manifest.json").exists() and (folder / "summary.csv").exists():
        yield folder
    elif not folder.name.startswith("shards-"):
        for below in sorted(folder.iterdir()):
            if below.is_dir() and not below.is_symlink():
                yield from results(below)


def table(folder):
    manifest = json.loads((folder / "manifest.json").read_text())
    if sweep := manifest.get("sweep"):
        rows = pl.read_csv(folder / "cells.csv", schema_overrides=FIGURES | {"cell": pl.String}).with_columns(pl.col("cell").fill_null(""))
        axes = sweep["axes"]
        cells = [
            {"plan": sweep["plan"], "backend": sweep["backend"], "cell": cell["label"]}
            | {axis["name"]: axis["cases"][case].removeprefix(axis["name"].rsplit(".")[-1] + " = ") for axis, case in zip(axes, cell["cases"])}
            for cell in sweep["cells"]
        ]
    else:
        rows = pl.read_csv(folder / "summary.csv", schema_overrides=FIGURES | {"phase": pl.String}, columns=["phase", *FIGURES])
        rows = rows.filter(phase="whole").with_columns(cell=pl.lit(""), seed=pl.lit(manifest["plan"]["seed"], pl.Int64))
        cells = [{"plan": manifest["name"], "backend": manifest["backend"], "cell": ""}]
    wide = rows.pivot("metric", index=["cell", "seed"], values=["value", "count"], aggregate_function="first")
    wide = wide.rename(lambda name: name.removeprefix("value_"))
    origin = {"result": pl.lit(str(folder)), "commit": pl.lit(manifest["commit"])}
    return pl.DataFrame(cells).with_columns(**origin).join(wide, on="cell", maintain_order="left_right")


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("folders", nargs="+", type=Path, metavar="FOLDER")
parser.add_argument("--out", default="runs.parquet", help="the file to write; by default runs.parquet")
arguments = parser.parse_args()
for folder in arguments.folders:
    if not folder.is_dir() or not any(results(folder)):
        sys.exit(f"{folder} has no complete run or sweep")
# `latest` is a link to another result, and folders may contain each other.
unique = {found.resolve(): found for folder in arguments.folders for found in results(folder)}
runs = pl.concat([table(found) for found in unique.values()], how="diagonal_relaxed")
# Axes come before the figures, and are numbers if all their cases are.
axes = [name for name, kind in runs.schema.items() if kind == pl.String and name not in ("plan", "backend", "cell", "result", "commit")]
for axis in axes:
    for kind in (pl.Int64, pl.Float64):
        if runs[axis].cast(kind, strict=False).null_count() == runs[axis].null_count():
            runs = runs.with_columns(pl.col(axis).cast(kind))
            break
first = ["plan", "backend", "cell", *axes, "seed"]
runs = runs.select(*first, pl.exclude(first))
runs.write_parquet(arguments.out)
print(f"{arguments.out}: {runs.height:,} runs, {runs.width:,} columns")
