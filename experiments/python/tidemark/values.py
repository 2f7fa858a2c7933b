"""Writes Python values as the TOML of a plan."""

import json
import os
from collections.abc import Mapping, Sequence
from datetime import timedelta


def toml(value: object, place: str) -> str:
    """The value on one line. `place` is its path in the plan, for errors."""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, int):
        return str(int(value))
    if isinstance(value, float):
        return repr(float(value))
    if isinstance(value, str | os.PathLike):
        return _quoted(os.fsdecode(value))
    if isinstance(value, timedelta):
        return _quoted(_duration(value))
    if isinstance(value, Mapping):
        pairs = (
            f"{_quoted(str(key))} = {toml(item, f'{place}.{key}')}"
            for key, item in value.items()
        )
        return "{" + ", ".join(pairs) + "}"
    if isinstance(value, Sequence) and not isinstance(value, bytes | bytearray):
        items = (toml(item, f"{place}[{at}]") for at, item in enumerate(value))
        return "[" + ", ".join(items) + "]"
    # Arrays and numbers of numpy, and series of polars and pandas.
    for method in ("to_list", "tolist"):
        if hasattr(value, method):
            return toml(getattr(value, method)(), place)
    raise TypeError(
        f"{place} is {value!r}; choose a number, bool, str, timedelta, path, "
        "list or dict"
    )


def _quoted(text: str) -> str:
    # JSON's escapes are TOML's, but TOML also forbids a bare DEL.
    return json.dumps(text, ensure_ascii=False).replace("\x7f", "\\u007f")


def _duration(span: timedelta) -> str:
    length_us = span // timedelta(microseconds=1)
    for unit, scale in (("s", 1_000_000), ("ms", 1_000)):
        if length_us % scale == 0:
            return f"{length_us // scale}{unit}"
    return f"{length_us}us"
