"""Runs the nodes of a protocol for the program `tidemark`, one input at a time.

The other side is `experiments/adapters/src/replication/python/`.
"""

from __future__ import annotations

import json
import os
import random
import signal
import sys
import traceback
from collections.abc import Callable
from datetime import timedelta
from importlib import import_module
from typing import Any, NoReturn

from ._modules import MAIN, Collector, Modules
from .protocol import Protocol, Request, Version

CPU_SECONDS = 10
"""The most that one input may take."""
TYPE_NAMES: dict[type, str] = {
    bool: "true or false",
    int: "a whole number",
    float: "a number",
    str: "text",
    timedelta: 'a time like "50ms"',
}


class OptionError(Exception):
    """The name of an option, and what is wrong with it."""


class Pipes:
    """The lines from and to the program."""

    def __init__(self) -> None:
        self.input = os.fdopen(os.dup(0), "rb")
        self.output = os.dup(1)
        # What a protocol prints goes to standard error, and it has nothing to read.
        os.dup2(2, 1)
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        sys.stdout = sys.stderr
        self.commands: list[Any] = []
        self.decode = json.JSONDecoder(object_hook=unpack).decode
        self.encode = json.JSONEncoder(separators=(",", ":")).encode

    def exchange(self) -> Any:
        """Sends the commands so far, and returns the next line."""
        line = (self.encode(self.commands) + "\n").encode()
        self.commands = []
        try:
            while line:
                line = line[os.write(self.output, line) :]
        except BrokenPipeError:
            os._exit(0)
        line = self.input.readline()
        if not line.endswith(b"\n"):
            os._exit(0)
        return self.decode(line.decode())


class Link:
    """What connects one node's `Protocol` to the program."""

    def __init__(self, pipes: Pipes, sites: dict[str, str], has_siblings: bool) -> None:
        self.pipes = pipes
        self.sites = sites
        self.has_siblings = has_siblings
        self.replicas: dict[bytes, list[str]] = {}
        self.timers: dict[int, tuple[Callable[..., object], tuple[Any, ...]]] = {}
        self.timers_set = 0
        self.pack = pack

    def command(self, *command: Any) -> None:
        self.pipes.commands.append(command)

    def query(self, *command: Any) -> Any:
        self.pipes.commands.append(command)
        return self.pipes.exchange()

    def set_timer(
        self, seconds: float, call: Callable[..., object], values: tuple[Any, ...]
    ) -> None:
        self.timers_set += 1
        self.timers[self.timers_set] = (call, values)
        self.command("timer", seconds, self.timers_set)


def pack(value: Any) -> Any:
    """Turns a value into JSON that keeps its type."""
    kind = type(value)
    if kind is str or kind is bool or value is None:
        return value
    if kind is int:
        if not -(2**63) <= value < 2**64:
            raise OverflowError(f"{value} does not fit into 64 bits")
        return value
    if kind is list:
        return [pack(it) for it in value]
    if kind is Version:
        text = None if value.value is None else value.value.decode("latin-1")
        return {"version": [text, value.write, pack(value.clock)]}
    if kind is bytes:
        return {"bytes": value.decode("latin-1")}
    if kind is tuple:
        return {"tuple": [pack(it) for it in value]}
    if isinstance(value, float):
        return {"float": repr(float(value))}
    if isinstance(value, dict):
        return {"dict": [pack(it) for pair in value.items() for it in pair]}
    if kind is set or kind is frozenset:
        return {kind.__name__: sorted(map(pack, value), key=repr)}
    raise TypeError(
        f"a {kind.__name__} cannot be sent or stored; use None, bool, int, float, str, "
        "bytes, Version, or a list, tuple, set or dict of these"
    )


def unpack(tagged: dict[str, Any]) -> Any:
    ((name, inner),) = tagged.items()
    if name == "version":
        text, write, clock = inner
        return Version(None if text is None else text.encode("latin-1"), write, clock)
    if name == "bytes":
        return inner.encode("latin-1")
    if name == "dict":
        return dict(zip(inner[::2], inner[1::2], strict=True))
    return {"tuple": tuple, "float": float, "set": set, "frozenset": frozenset}[name](
        inner
    )


def instance(modules: Modules, given: list[Any]) -> tuple[Protocol, dict[str, Any]]:
    """Loads the protocol into these modules. Also returns the options."""
    modules.activate()
    module = import_module(MAIN)
    classes = {it for it in vars(module).values() if isinstance(it, type)}
    classes = {it for it in classes if issubclass(it, Protocol) and it is not Protocol}
    classes -= {base for it in classes for base in it.__mro__[1:]}
    if len(classes) != 1:
        raise TypeError(f"it has {len(classes)} subclasses of Protocol, but needs one")
    protocol: Protocol = classes.pop()()
    options = options_of(type(protocol), given)
    vars(protocol).update(options)
    return protocol, options


def options_of(protocol: type[Protocol], given: list[Any]) -> dict[str, Any]:
    """The defaults of the class, with the plan's values in their place."""
    names = [it for it in dir(protocol) if it.islower() and not it.startswith("_")]
    # A protocol may have an option with one of these two names.
    taken = set(dir(Protocol)) - {"assumptions", "note"}
    options = {it: getattr(protocol, it) for it in names if it not in taken}
    options = {name: it for name, it in options.items() if type(it) in TYPE_NAMES}
    for name in options.keys() & Protocol.__annotations__:
        raise TypeError(f"every protocol has an attribute {name}; rename the option")
    for name, text, seconds in given:
        if name not in options:
            choices = ", ".join(options) or "none"
            raise OptionError(
                name, f"is no option of {protocol.__name__}, which has {choices}"
            )
        kind, value = type(options[name]), json.loads(text)
        if kind is timedelta and seconds is not None:
            value = timedelta(seconds=seconds)
        elif kind is float and type(value) is int:
            value = float(value)
        if type(value) is not kind:
            raise OptionError(name, f"is {text}, but must be {TYPE_NAMES[kind]}")
        options[name] = value
    return options


def declared(protocol: Protocol, name: str) -> Any:
    """The result of a method, which a class may also write as a plain attribute."""
    value = getattr(protocol, name)
    return value() if callable(value) else value


def describe(sources: list[list[str]], given: list[Any]) -> dict[str, Any]:
    protocol, options = instance(Modules(sources), given)
    placement, promises = (
        declared(protocol, "placement"),
        declared(protocol, "promises"),
    )
    assumptions = [] if "assumptions" in options else declared(protocol, "assumptions")
    return {
        "assumptions": list(assumptions),
        "options": {
            name: f"{it // timedelta(microseconds=1)}us"
            if type(it) is timedelta
            else it
            for name, it in options.items()
        },
        "promises": [promises] if isinstance(promises, str) else list(promises),
        "placement": {"nodes": placement} if type(placement) is int else placement,
    }


def handle(
    pipes: Pipes, nodes: dict[int, tuple[Protocol, Modules]], line: list[Any]
) -> None:
    kind, number, now, wall_clock, *rest = line
    if kind == "start":
        (sources, given), name, sites, incarnation, seed = rest
        random.seed(seed ^ 1)
        modules = Modules(sources)
        node = instance(modules, given)[0]
        nodes[number] = node, modules
        has_siblings = "keeps-concurrent" in declared(node, "promises")
        node._link = Link(pipes, dict(sites), has_siblings)
        node.id, node.nodes, node.incarnation = name, list(dict(sites)), incarnation
        node.random = random.Random(seed)
    node, modules = nodes[number]
    modules.activate()
    node.now, node.wall_clock = now, wall_clock
    if kind == "message":
        sender, name, values = rest
        getattr(node, f"on_{name}")(sender, *values)
    elif kind == "request":
        count, operation, key, is_read, text, context, tokens = rest
        value = None if text is None else text.encode("latin-1")
        key = key.encode("latin-1")
        node.on_request(Request(operation, key, is_read, context, tokens, value, count))
    elif kind == "timer":
        call, values = node._link.timers.pop(rest[0])
        call(*values)
    else:
        node.start()


def report(error: BaseException) -> str:
    """The traceback, without the frames of this package."""
    told = traceback.TracebackException.from_exception(error)
    own = ("tidemark.", "<frozen importlib", import_module.__code__.co_filename)
    told.stack[:] = [it for it in told.stack if not it.filename.startswith(own)]
    return "".join(told.format()).rstrip().encode(errors="replace").decode()


def on_overrun(*_: object) -> NoReturn:
    raise SystemExit(
        f"one input took {CPU_SECONDS} s of CPU time; is there an endless loop?"
    )


def serve() -> NoReturn:
    """Handles inputs until the program closes the pipe."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGVTALRM, on_overrun)
    sys.dont_write_bytecode = True
    pipes = Pipes()
    nodes: dict[int, tuple[Protocol, Modules]] = {}
    while True:
        line = pipes.exchange()
        signal.setitimer(signal.ITIMER_VIRTUAL, CPU_SECONDS)
        try:
            if line[0] == "describe":
                pipes.commands = ["class", describe(*line[1:])]
            elif line[0] == "collect":
                pipes.commands = ["sources", Collector([[MAIN, *line[1:]]]).collect()]
            elif line[0] == "stop":
                nodes.pop(line[1], None)
            else:
                handle(pipes, nodes, line)
        except BaseException as error:  # noqa: BLE001
            if line[0] not in ("describe", "collect"):
                pipes.commands = [["error", report(error)]]
            elif isinstance(error, OptionError):
                pipes.commands = ["bad option", *error.args]
            else:
                pipes.commands = ["error", report(error)]
