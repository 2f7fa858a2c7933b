"""Turns two functions into a client program, which does the reads and writes of a run.

    def get(node, key): ...          # returns the value, or None
    def put(node, key, value): ...   # raises an exception unless it succeeds
    serve(get, put)

The functions are called from many threads at once. This module needs only the standard
library, and `tidemark` gives it to every Python program that it starts as a client.
"""

from __future__ import annotations

import inspect
import json
import os
import sys
import threading
import time
import traceback
from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from http.client import HTTPConnection, HTTPMessage
from select import select
from typing import Any, NoReturn, TypeVar

__all__ = [
    "Node",
    "Read",
    "Refused",
    "Response",
    "TimedOut",
    "Unreachable",
    "http",
    "nodes",
    "serve",
    "until",
]

T = TypeVar("T")


@dataclass(frozen=True)
class Node:
    """A server. It can be the key of `functools.cache`, to keep one connection pool."""

    name: str
    host: str
    port: int
    data: str = ""
    """Its folder, if the run has started it."""
    timeout: float = field(default=10.0, compare=False)
    """The seconds for which the run waits for this request."""


@dataclass(frozen=True)
class Read:
    """What `get` returns if the store has siblings or contexts."""

    versions: Sequence[str | bytes]
    context: str = ""
    """The next `put` or `delete` of the key gets it."""
    by: Node | None = None
    """The server that answered, if the driver chose another one."""


class Refused(Exception):
    """Says that a write surely had no effect. After any other exception, it may have."""


class Unreachable(Exception):
    """Says that there is no connection to the node, so that a client can fail over."""


class TimedOut(Exception):
    """Says that the node gave up waiting for others, so that a client stays with it."""


Found = Read | Collection[str | bytes] | str | bytes | None


def nodes() -> list[Node]:
    """All servers, n1 first. They are known from the first call of a function on."""
    return list(_nodes.values())


def serve(
    get: Callable[[Node, str], Found],
    put: Callable[..., object],
    *,
    delete: Callable[..., object] | None = None,
    setup: Callable[[list[Node]], object] | None = None,
    peek: Callable[[Node, str], Found] | None = None,
    can_peek: Callable[[], bool] = lambda: True,
    compare_and_set: Callable[[Node, str, str | None, str], bool] | None = None,
    add: Callable[[Node, str, str], object] | None = None,
    members: Callable[[Node, str], Found] | None = None,
    peek_members: Callable[[Node, str], Found] | None = None,
    leads: Callable[[Node], bool] | None = None,
) -> NoReturn:
    """Answers requests until the run ends.

    `put(node, key, value)` and `delete(node, key)` may have one more parameter, `context`.
    `setup(nodes)` is called once in a run, when all servers listen, to join them into a
    cluster. `peek(node, key)` returns what that server holds itself, without asking
    others; `can_peek()` says whether it does so in this cluster.

    `compare_and_set(node, key, expected, value)` writes only if the key holds `expected`,
    or nothing if that is None, and returns whether it wrote. `add(node, key, element)`
    adds to a set, `members(node, key)` returns its elements, and `peek_members` is its
    `peek`. `leads(node)` returns whether that server takes itself for the leader.
    """
    readers = {
        "get": get,
        "peek": peek,
        "members": members,
        "peek_members": peek_members,
    }
    # What the functions and their child processes print must not get between the answers.
    answers, lock = os.fdopen(os.dup(1), "w"), threading.Lock()
    os.dup2(2, 1)
    sys.stdout = sys.stderr

    def carry_out(request: dict[str, Any]) -> dict[str, object]:
        do, context = request["do"], request.get("context", "")
        if do == "start":
            _nodes.update({it["name"]: Node(**it) for it in request["nodes"]})
            can = {
                "delete": delete,
                "context": _takes_context(put),
                "peek": peek and can_peek(),
                "compare_and_set": compare_and_set,
                "add": add,
                "members": members,
                "peek_members": peek_members and can_peek(),
                "leads": leads,
            }
            return {"can": [name for name, it in can.items() if it]}
        if do == "setup" and setup:
            setup([replace(node, timeout=60.0) for node in nodes()])
        if do in ("setup", "ping"):
            return {}
        node = replace(_nodes[request["node"]], timeout=request["timeout"])
        if read := readers.get(do):
            return _found(read(node, request["key"]))
        if do == "leads" and leads:
            return {"result": _truth(do, leads(node))}
        if do == "compare_and_set" and compare_and_set:
            key, expected, value = (request[it] for it in ("key", "expected", "value"))
            return {"result": _truth(do, compare_and_set(node, key, expected, value))}
        if do == "put":
            _write(put, context, node, request["key"], request["value"])
        elif do == "add" and add:
            add(node, request["key"], request["value"])
        elif do == "delete" and delete:
            _write(delete, context, node, request["key"])
        else:
            raise Refused(f"the client program cannot {do}")
        return {}

    def answer(request: dict[str, Any]) -> None:
        try:
            said = {"outcome": "ok", **carry_out(request)}
        except Refused as error:
            said = {"outcome": "failed", "error": str(error)}
        except Unreachable as error:
            said = {"outcome": "unreachable", "error": str(error)}
        except TimedOut as error:
            said = {"outcome": "timeout", "error": str(error)}
        except (*_MISTAKES, SystemExit):
            traceback.print_exc()
            os._exit(1)
        except Exception as error:  # noqa: BLE001
            said = {"outcome": "unknown", "error": f"{type(error).__name__}: {error}"}
        with lock:
            print(json.dumps({"id": request["id"], **said}), file=answers, flush=True)

    threads = ThreadPoolExecutor(_THREADS)
    for line in sys.stdin:
        threads.submit(answer, json.loads(line))
    # Requests that hang must not keep the program alive.
    os._exit(0)


def until(check: Callable[..., T], *arguments: object, seconds: float = 60.0) -> T:
    """Calls `check(*arguments)` until it neither raises an exception nor returns False."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            result = check(*arguments)
            if result is False:
                raise TimeoutError(f"a condition did not hold for {seconds:g} s")
        except Exception as error:
            if isinstance(error, _MISTAKES) or time.monotonic() > deadline:
                raise
            time.sleep(0.1)
        else:
            return result


@dataclass(frozen=True)
class Response:
    """The answer to `http`."""

    status: int
    headers: HTTPMessage
    body: bytes


def http(
    node: Node,
    method: str,
    path: str,
    body: bytes = b"",
    headers: Mapping[str, str] | None = None,
) -> Response:
    """Sends a request to a server's port, over a connection that is kept for later ones."""
    connection = _connection(node)
    try:
        connection.request(method, path, body or None, headers or {})
        response = connection.getresponse()
        answer = Response(response.status, response.headers, response.read())
    except BaseException:
        connection.close()
        raise
    _idle[node].append(connection)
    return answer


def _connection(node: Node) -> HTTPConnection:
    while True:
        try:
            connection = _idle.setdefault(node, []).pop()
        except IndexError:
            return HTTPConnection(node.host, node.port, node.timeout)
        # An idle connection has something to read only if the server has closed it.
        if connection.sock and not select([connection.sock], [], [], 0)[0]:
            connection.sock.settimeout(node.timeout)
            return connection
        connection.close()


def _found(found: Found) -> dict[str, object]:
    if found is None:
        found = []
    if isinstance(found, str | bytes):
        found = [found]
    if isinstance(found, list | tuple | set | frozenset):
        found = Read(list(found))
    if not isinstance(found, Read) or not isinstance(found.context, str):
        raise TypeError(
            f"get returned {found!r}; return the text that was written, None, "
            "a list of texts, or a Read whose context is a text"
        )
    texts = [
        it if isinstance(it, str) else str(it, errors="replace")
        for it in found.versions
    ]
    by = {"node": found.by.name} if found.by else {}
    return {"versions": texts, "context": found.context, **by}


def _truth(function: str, result: object) -> bool:
    if not isinstance(result, bool):
        raise TypeError(f"{function} returned {result!r}; return True or False")
    return result


def _takes_context(function: Callable[..., object]) -> bool:
    if function not in _contexts:
        _contexts[function] = "context" in inspect.signature(function).parameters
    return _contexts[function]


def _write(function: Callable[..., object], context: str, *arguments: object) -> None:
    function(*arguments, **({"context": context} if _takes_context(function) else {}))


_nodes: dict[str, Node] = {}
_idle: dict[Node, list[HTTPConnection]] = {}
_contexts: dict[Callable[..., object], bool] = {}
# These come from the program, not from the store. They end the run, and are not counted.
_MISTAKES = (AttributeError, ImportError, NameError, SyntaxError, TypeError)
_THREADS = 512
