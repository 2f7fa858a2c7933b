"""Writes histories of a correct store, in each format that `tidemark check` reads."""

import json
import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

KEYS = 100


@dataclass(frozen=True)
class Call:
    """What a client asks, and what it learns."""

    function: str
    key: int | None
    asked: Any
    answered: Any


@dataclass(frozen=True)
class Operation:
    call: Call
    process: int
    start_ns: int
    end_ns: int
    timed_out: bool


# Applies a random call to the store. The number is new for each call.
Model = Callable[[dict[int, Any], random.Random, int], Call]


def register(store: dict[int, Any], draw: random.Random, number: int) -> Call:
    key = draw.randrange(KEYS)
    if draw.random() < 0.5:
        return Call("read", key, None, store.get(key))
    store[key] = number
    return Call("write", key, number, number)


def stale_register(store: dict[int, Any], draw: random.Random, number: int) -> Call:
    """Unlike the other models, this one is wrong: it loses one write in fifty."""
    return register({**store} if draw.random() < 0.02 else store, draw, number)


def cas_register(store: dict[int, Any], draw: random.Random, _number: int) -> Call:
    value = draw.randrange(5)
    key = draw.randrange(KEYS)
    if key not in store or draw.random() < 0.7:
        return register(store, draw, value)
    change = [store[key], value]
    store[key] = value
    return Call("cas", key, change, change)


def kv_append(store: dict[int, Any], draw: random.Random, number: int) -> Call:
    key, text = draw.randrange(KEYS), f"{number};"
    function = draw.choices(["get", "append", "put"], [5, 4, 1])[0]
    if function == "get":
        return Call(function, key, None, store.get(key, ""))
    store[key] = text if function == "put" else store.get(key, "") + text
    return Call(function, key, text, text)


def counter(store: dict[int, Any], draw: random.Random, _number: int) -> Call:
    key, amount = draw.randrange(KEYS), draw.randrange(1, 5)
    if draw.random() < 0.5:
        return Call("read", key, None, store.get(key, 0))
    store[key] = store.get(key, 0) + amount
    return Call("add", key, amount, amount)


def growing_set(store: dict[int, Any], draw: random.Random, number: int) -> Call:
    # A read lists its whole set, so new keys take over to keep the file linear.
    key = number // 1000 * KEYS + draw.randrange(KEYS)
    if draw.random() < 0.5:
        return Call("read", key, None, store.get(key, []))
    store[key] = [*store.get(key, []), number]
    return Call("add", key, number, number)


def transactions(store: dict[int, Any], draw: random.Random, number: int) -> Call:
    steps = [register(store, draw, 4 * number + step) for step in range(4)]
    asked = [[step.function[0], step.key, step.asked] for step in steps]
    answered = [[step.function[0], step.key, step.answered] for step in steps]
    return Call("txn", None, asked, answered)


def operations(
    model: Model, count: int, clients: int, timeouts: float
) -> Iterator[Operation]:
    """The clients take turns, and each operation overlaps those of most others. `timeouts` is the share of the writes that time out. As
    in Jepsen, such a client goes on as a new process."""
    draw = random.Random(1)
    store: dict[int, Any] = {}
    processes = list(range(clients))
    for number in range(count):
        call, client = model(store, draw, number), number % clients
        effect_ns = 100 * (number + clients)
        start_ns = effect_ns - draw.randrange(1, 50 * clients)
        end_ns = effect_ns + draw.randrange(1, 50 * clients)
        timed_out = call.asked is not None and draw.random() < timeouts
        yield Operation(call, processes[client], start_ns, end_ns, timed_out)
        if timed_out:
            processes[client] += clients


def jsonl(history: Iterator[Operation]) -> Iterator[str]:
    for operation in history:
        call = operation.call
        key = {} if call.key is None else {"key": str(call.key)}
        yield json.dumps(
            {
                "process": operation.process,
                **key,
                "f": call.function,
                "value": call.answered,
                "start_ns": operation.start_ns,
                "end_ns": operation.end_ns,
                "outcome": "unknown" if operation.timed_out else "ok",
            }
        )


def entries(layout: str) -> Callable[[Iterator[Operation]], Iterator[str]]:
    """A format with one line for each start and each end. Five operations are open at a time."""

    def line(operation: Operation, kind: str, value: Any) -> str:
        text = json.dumps(value)
        return layout % {
            "process": operation.process,
            "type": kind,
            "f": operation.call.function,
            "key": operation.call.key,
            "json": text,
            "edn": text.replace("null", "nil")
            .replace('"r"', ":r")
            .replace('"w"', ":w"),
        }

    def lines(history: Iterator[Operation]) -> Iterator[str]:
        for group in zip(*[history] * 5, strict=True):
            yield from (line(one, "invoke", one.call.asked) for one in group)
            for one in group:
                if one.timed_out:
                    yield line(one, "info", one.call.asked)
                else:
                    yield line(one, "ok", one.call.answered)

    return lines


MAP = "{:process %(process)d, :type :%(type)s, :f :%(f)s, "
FORMATS = {
    "jsonl": jsonl,
    "edn": entries(MAP + ":value [%(key)d %(edn)s]}"),
    "edn-transactions": entries(MAP + ":value %(edn)s}"),
    "porcupine-kv": entries(MAP + ':key "%(key)d", :value %(edn)s}'),
    "jepsen-json": entries(
        '{"process":%(process)d,"type":"%(type)s","f":"%(f)s","value":[%(key)d,%(json)s]}'
    ),
    "jepsen-txt": entries("%(process)d\t:%(type)s\t:%(f)s\t[%(key)d %(edn)s]"),
    "jepsen-log": entries(
        "INFO  jepsen.util - %(process)d\t:%(type)s\t:%(f)s\t[%(key)d %(edn)s]"
    ),
}
