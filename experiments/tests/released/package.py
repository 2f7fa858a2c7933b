"""Prints what callers of the Python package can rely on, one fact on each line.

A compatible change, such as a new optional parameter, only adds lines.
"""

import dataclasses
import dis
import inspect
import sys
from importlib import import_module
from unittest.mock import MagicMock


def describe_function(name, function):
    parameters = inspect.signature(function).parameters.values()
    parameters = [it for it in parameters if it.name != "self" and it.name[0] != "_"]
    required = []
    for place, it in enumerate(parameters):
        if it.kind in (it.VAR_POSITIONAL, it.VAR_KEYWORD):
            yield f"{name} takes {it.kind.description} arguments"
            continue
        if it.kind != it.KEYWORD_ONLY:
            yield f"{name} takes {it.name} in place {place}"
        if it.kind != it.POSITIONAL_ONLY:
            yield f"{name} takes {it.name} by name"
        if it.default is it.empty:
            required.append(it.name)
        elif not callable(it.default):
            yield f"{name} has the default {it.name}={it.default!r}"
    yield f"{name} requires ({', '.join(required)})"


def describe_class(name, kind):
    for base in kind.__mro__[1:-1]:
        yield f"{name} is a {base.__name__}"
    attributes = set()
    for base in kind.__mro__:
        if base.__module__.startswith("tidemark"):
            attributes.update(vars(base), inspect.get_annotations(base))
    if dataclasses.is_dataclass(kind):
        attributes.update(field.name for field in dataclasses.fields(kind))
        yield from describe_function(name, kind.__init__)
    elif inspect.isfunction(kind.__init__):
        # Results and plots are made by the package, so only their attributes count.
        steps = dis.get_instructions(kind.__init__)
        attributes.update(it.argval for it in steps if it.opname == "STORE_ATTR")
    for attribute in attributes:
        if not attribute.startswith("_"):
            yield from describe(f"{name}.{attribute}", getattr(kind, attribute, None))


def describe(name, thing):
    yield name
    if inspect.isclass(thing):
        yield from describe_class(name, thing)
    elif inspect.isfunction(thing):
        yield from describe_function(name, thing)
    elif isinstance(thing, int):
        yield f"{name} = {thing}"


# Nothing is called, so polars need not be installed.
sys.modules["polars"] = MagicMock()
for module in map(import_module, ["tidemark", "tidemark.client", "tidemark.protocol"]):
    for public in module.__all__:
        for line in describe(f"{module.__name__}.{public}", getattr(module, public)):
            print(line)
