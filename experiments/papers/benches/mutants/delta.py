"""Delta-state anti-entropy of multi-value registers, with session tokens, and with
mistakes that the option `bug` switches on. MUTANT=delta/bug sets its default.

It assumes that disks keep their data, and that clients never retry, because a retry
would get a second dot. It forwards no request.

Reference: Almeida, Shoker and Baquero, Delta state replicated data types, JPDC 2018,
Algorithm 2. The tokens follow Terry et al., Session guarantees for weakly consistent
replicated data, PDIS 1994.

Departs from it: a delta has the sender's version vector, and names all siblings of
each key that changed. A write replaces only what its client had read.
"""

import os

from tidemark.protocol import Protocol, Request, Version

BUGS = {
    "sequence-forgotten": "A restart resets the sequence, so a late ack covers new changes.",
    "ack-covers-all": "An ack counts for the last delta sent, whichever it answers.",
    # After derekkraan/delta_crdt_ex#65.
    "partial-delta": "A delta is cut off at eight keys, but has the whole version vector.",
    # After basho/riak_kv#1094.
    "dot-reused": "A restart takes the node's counter from the versions that it still has.",
    "last-token-only": "Of the tokens of overlapping requests, only the last is checked.",
    "no-relay": "A node passes on only the versions that were written at it.",
    "restart-skips-deletes": "After a restart, a node does not send its deleted keys.",
}
PERIOD_S = 0.05
MAX_WAIT_S = 3.0
PAGE_KEYS = 8

Dot = tuple[str, int]
Vector = dict[str, int]
Registers = dict[bytes, list[Version]]
# A key's new versions, and the writes of all its siblings. One string is cheap to encode.
Changes = dict[bytes, tuple[list[Version], str]]


class Delta(Protocol):
    bug = os.environ.get("MUTANT", "").partition("delta/")[2] or "none"
    """The mistake."""

    def assumptions(self) -> list[str]:
        return ["no-retries"]

    def promises(self) -> list[str]:
        if self.bug != "none" and self.bug not in BUGS:
            raise ValueError(f"bug is {self.bug}; choose none, {', '.join(BUGS)}")
        return [
            "converges",
            "durable",
            "session",
            "keeps-concurrent",
            "supersedes-what-was-read",
        ]

    def start(self) -> None:
        seen, sequence, last = self.saved("state").get("state", ({}, 0, {}))
        self.seen: Vector = seen
        self.sequence: int = 0 if self.bug == "sequence-forgotten" else sequence
        self.changed_at: dict[bytes, int] = {}
        self.added_at: dict[int, int] = {}
        self.acked = {it: 0 for it in self.nodes if it != self.id}
        self.sent = dict(self.acked)
        self.waiting: list[tuple[Request, float]] = []
        keys = self.keys()
        self.registers: Registers = {key: self.load(key) for key in keys}
        for key, (new, names) in last.items():
            known = {str(it.write): it for it in self.registers.get(key, []) + new}
            self.registers[key] = [known[it] for it in names.split() if it in known]
            self.store(key, self.registers[key])
        for key, versions in self.registers.items():
            is_deleted = all(it.value is None for it in versions)
            if not (is_deleted and self.bug == "restart-skips-deletes"):
                self.mark(key, versions)
        if self.bug == "dot-reused":
            dots = [it.clock for held in self.registers.values() for it in held]
            self.seen[self.id] = max((n for by, n in dots if by == self.id), default=0)
        self.persist({})
        self.set_timer(PERIOD_S * self.random.random(), self.spread)

    def on_request(self, request: Request) -> None:
        self.serve(request, self.now)

    def serve(self, request: Request, since: float) -> None:
        tokens = (
            request.tokens[-1:] if self.bug == "last-token-only" else request.tokens
        )
        needed = request.context + [dot for it in tokens for dot in it.items()]
        if not all(covers(self.seen, dot) for dot in needed):
            self.waiting.append((request, since))
            return
        held = self.registers.get(request.key, [])
        if request.is_read:
            self.reply(request, held, self.seen)
            return
        self.seen[self.id] = self.seen.get(self.id, 0) + 1
        version = request.version((self.id, self.seen[self.id]))
        siblings = [it for it in held if it.clock not in request.context]
        self.mark(request.key, [version])
        self.persist({request.key: in_order([*siblings, version])})
        self.reply(request, [version], self.seen)

    def spread(self) -> None:
        for peer, acked in self.acked.items():
            changes = sorted(
                (at, key) for key, at in self.changed_at.items() if at > acked
            )
            if self.bug == "partial-delta":
                changes = changes[:PAGE_KEYS]
            if changes:
                self.sent[peer] = changes[-1][0]
                delta = {key: self.since(key, acked) for _, key in changes}
                self.send(peer, "delta", delta, self.seen, self.sent[peer])
        self.waiting = [it for it in self.waiting if it[1] + MAX_WAIT_S > self.now]
        self.set_timer(PERIOD_S, self.spread)

    def on_delta(
        self, sender: str, delta: Changes, seen: Vector, sequence: int
    ) -> None:
        changes: Registers = {}
        for key, (theirs, names) in delta.items():
            ours, held = self.registers.get(key, []), set(map(int, names.split()))
            # A version that one side has seen, but does not hold, was replaced.
            kept = [it for it in ours if it.write in held or not covers(seen, it.clock)]
            new = [it for it in theirs if not covers(self.seen, it.clock)]
            if new or len(kept) < len(ours):
                changes[key] = in_order(kept + new)
                if self.bug != "no-relay":
                    self.mark(key, new)
        ahead = dict(dot for dot in seen.items() if not covers(self.seen, dot))
        if changes or ahead:
            self.seen |= ahead
            self.persist(changes)
            waiting, self.waiting = self.waiting, []
            for request, since in waiting:
                self.serve(request, since)
        self.send(sender, "ack", sequence)

    def on_ack(self, sender: str, sequence: int) -> None:
        if self.bug == "ack-covers-all":
            sequence = self.sent[sender]
        self.acked[sender] = max(self.acked[sender], sequence)

    def since(self, key: bytes, sequence: int) -> tuple[list[Version], str]:
        held = self.registers[key]
        new = [it for it in held if self.added_at.get(it.write, 0) > sequence]
        return new, names_of(held)

    def mark(self, key: bytes, new: list[Version]) -> None:
        self.sequence += 1
        self.changed_at[key] = self.sequence
        self.added_at |= {it.write: self.sequence for it in new}

    def persist(self, changes: Registers) -> None:
        # With this record, `start` completes a change that a power loss has cut short.
        record: Changes = {}
        for key, versions in changes.items():
            old = {it.write for it in self.registers.get(key, [])}
            record[key] = (
                [it for it in versions if it.write not in old],
                names_of(versions),
            )
        self.save("state", (self.seen, self.sequence, record))
        self.registers |= changes
        for key, versions in changes.items():
            self.store(key, versions)


def in_order(versions: list[Version]) -> list[Version]:
    """Replicas count as equal only if they store their siblings in the same order."""
    return sorted(versions, key=lambda it: it.write)


def names_of(versions: list[Version]) -> str:
    return " ".join(str(it.write) for it in versions)


def covers(vector: Vector, dot: Dot) -> bool:
    return vector.get(dot[0], 0) >= dot[1]
