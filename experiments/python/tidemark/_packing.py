"""Checks the values that a protocol sends or stores, and copies them for `marshal`.

A packed value shares nothing mutable with the original, so the protocol may go on changing
that. A set, a dict or a `Version` becomes a dict with one entry, from the name of its type
to a list of its parts. `marshal.rs` reads the result.
"""

from __future__ import annotations

import math
import operator
from collections.abc import Iterable
from typing import Any

from .protocol import Request, Version

PLAIN_TYPES = frozenset([str, bytes, bool, type(None)])
"""The types whose values need neither a check nor a copy."""


class UnfrozenVersion:
    """A `Version` while it is being built."""

    __slots__ = Version.__slots__


class UnfrozenRequest:
    """A `Request` while it is being built."""

    __slots__ = Request.__slots__


def new_version(value: bytes | None, write: int, clock: Any) -> Any:
    """The same as `Version(value, write, clock)`, but faster.

    A frozen dataclass needs a call to set each field. So this fills an object that has the
    same slots, and then changes its class.
    """
    version: Any = UnfrozenVersion()
    version.value, version.write, version.clock = value, write, clock
    version.__class__ = Version
    return version


def new_request(*fields: Any) -> Any:
    """The same as `Request(*fields)`, but faster, in the way of `new_version`."""
    request: Any = UnfrozenRequest()
    (
        request.id,
        request.key,
        request.is_read,
        request.context,
        request.tokens,
        request._value,
        request._number,
    ) = fields
    request.__class__ = Request
    return request


def pack(value: Any) -> Any:
    """Packs a value, or raises an error if it cannot be sent or stored."""
    return pack_all([value])[0]


def pack_all(values: Iterable[Any]) -> list[Any]:
    """Packs each value. The most common types are handled here, to spare them a call."""
    packed = []
    for value in values:
        kind = type(value)
        if kind is int:
            if not -(2**63) <= value < 2**64:
                raise OverflowError(f"{value} does not fit into 64 bits")
            packed.append(value)
        elif kind in PLAIN_TYPES:
            packed.append(value)
        elif kind is list:
            packed.append(pack_all(value) if value else [])
        elif kind is Version:
            content, clock = value.value, value.clock
            # A bytearray is accepted too, and must be copied.
            if type(content) is not bytes and content is not None:
                content = content.decode("latin-1").encode("latin-1")
            if type(clock) is not int or not 0 <= clock < 2**64:
                clock = pack(clock)
            packed.append({"version": [content, operator.index(value.write), clock]})
        else:
            packed.append(pack_other(value))
    return packed


def pack_other(value: Any) -> Any:
    """Packs a value of a type that `pack_all` does not handle itself."""
    kind = type(value)
    if kind is tuple:
        return tuple(pack_all(value))
    if isinstance(value, float):
        # The bits of a computed NaN differ between processors.
        return float("nan") if math.isnan(value) else float(value)
    if isinstance(value, dict):
        return {"dict": pack_all([part for pair in value.items() for part in pair])}
    if kind is set or kind is frozenset:
        return {kind.__name__: sorted(pack_all(value), key=place_in_set)}
    raise TypeError(
        f"a {kind.__name__} cannot be sent or stored; use None, bool, int, float, str, "
        "bytes, Version, or a list, tuple, set or dict of these"
    )


def unpack_all(packed_values: Iterable[Any]) -> list[Any]:
    """New copies of the values that were packed, as another node would receive them."""
    values: list[Any] = []
    for packed in packed_values:
        kind = type(packed)
        if kind is list:
            values.append(unpack_all(packed))
        elif kind is dict:
            values.append(unwrap(packed))
        elif kind is tuple:
            values.append(tuple(unpack_all(packed)))
        else:
            values.append(packed)
    return values


def unwrap(packed: dict[str, list[Any]]) -> Any:
    """Unpacks a set, a dict or a version."""
    ((type_name, packed_parts),) = packed.items()
    parts = unpack_all(packed_parts)
    if type_name == "version":
        return new_version(*parts)
    if type_name == "dict":
        return dict(zip(parts[::2], parts[1::2], strict=True))
    return set(parts) if type_name == "set" else frozenset(parts)


def place_in_set(packed: Any) -> str:
    """The text by which the members of a set are sorted, so that equal sets are stored alike.

    The order is a part of the stored form. With another one, results would not replay.
    """
    return repr(tagged(packed))


def tagged(packed: Any) -> Any:
    """A packed value in which each type that JSON lacks is tagged with its name."""
    kind = type(packed)
    if kind is int or kind is str:
        return packed
    if kind is bytes:
        return {"bytes": packed.decode("latin-1")}
    if kind is float:
        return {"float": repr(packed)}
    if kind is tuple:
        return {"tuple": [tagged(item) for item in packed]}
    if kind is list:
        return [tagged(item) for item in packed]
    if kind is dict and "version" in packed:
        content, write, clock = packed["version"]
        text = None if content is None else content.decode("latin-1")
        return {"version": [text, write, tagged(clock)]}
    if kind is dict:
        return {type_name: tagged(parts) for type_name, parts in packed.items()}
    return packed
