"""Sends values of every type to all nodes, and long chains of messages to itself."""

from enum import Enum
from typing import Any

from tidemark.protocol import Protocol, Request, Version

CHAIN_LENGTH = 1200
"""More messages than Python handles without waiting for the program."""


class Kind(str, Enum):
    VALUES = "values"

    def __format__(self, specification: str) -> str:
        return "values"


def samples(write: int) -> list[Any]:
    edges = [2**bits + step for bits in (15, 30, 31, 32, 60) for step in (-1, 0)]
    return [
        [0, 2**63, 2**64 - 1, -(2**63), *edges, *(-edge for edge in edges)],
        [None, True, False, -0.0, 1e-320, float("nan"), "", "é\0🌊", b"", b"\xff"],
        [(), [], {}, set(), frozenset(), {"version": [1]}, {(1, b"a"): {2: [3]}}],
        [Version(None, write, {"n1": [1]}), Version(b"\0" * 100_000, write, (1, "a"))],
    ]


class Echo(Protocol):
    def start(self) -> None:
        self.steps: list[int] = []
        # Two chains, which take turns if messages are handled in the order of sending.
        self.send(self.id, "step", 0)
        self.send(self.id, "step", 1)
        assert not self.steps

    def on_step(self, sender: str, step: int) -> None:
        self.steps.append(step)
        if step + 2 < CHAIN_LENGTH:
            self.send(self.id, "step", step + 2)

    def on_request(self, request: Request) -> None:
        assert self.steps == list(range(CHAIN_LENGTH))
        values = samples(request.id)
        members = {10, 9, "é", b"\xe9", b"z", 0.5, None, (1, b"a"), frozenset([2, 11])}
        for node in self.nodes:
            self.send(node, Kind.VALUES, request.id, values, members)
        values[3][0].clock["n1"].append("changed")
        values[0].clear()
        members.clear()
        self.reply(request, [])

    def on_values(
        self, sender: str, write: int, values: list[Any], members: set[Any]
    ) -> None:
        assert repr(values) == repr(samples(write))
        assert len(members) == 9 and frozenset([2, 11]) in members
        # The order of a set shows in the stored form of a clock.
        self.store(b"members", [Version(b"", write, members - {None})])
