"""Chain replication and two of its alternatives, as far as their throughput depends on them.

- `chain`: an update goes from the head through every server to the tail, which answers it. The
  tail also answers all queries.
- `weak-chain`: the same, but a query goes to a random server.
- `primary-backup`: the primary takes all requests. It sends each update to all backups at once,
  and answers a request when they have acknowledged every update up to it.

Reference: van Renesse and Schneider, Chain replication for supporting high throughput and
availability, OSDI 2004, §3, §4 and §5.1.

Departs from it: servers never fail, so there is no master. As in the paper, links must deliver
every message once and in order. The paper's clients send an update to one server and get the
answer from another, which Tidemark's clients cannot do. So the first of a key's nodes is not a
server, but a dispatcher that acts for the clients.
"""

from collections import deque
from dataclasses import dataclass

from tidemark.protocol import Protocol, Request, Version

SCHEMES = ["chain", "weak-chain", "primary-backup"]


@dataclass
class PendingAnswer:
    """An answer that the primary holds back."""

    request_id: int
    key: bytes
    versions: list[Version]
    missing_acknowledgements: int


class ChainReplication(Protocol):
    scheme = "chain"
    """One of "chain", "weak-chain" and "primary-backup"."""

    def start(self) -> None:
        if self.scheme not in SCHEMES:
            raise ValueError(f"scheme is {self.scheme!r}; choose among {SCHEMES}")
        if len(self.nodes) < 2:
            raise ValueError("a dispatcher and a server need at least 2 nodes")
        self.open_requests: dict[int, Request] = {}
        self.pending_answers: deque[PendingAnswer] = deque()
        self.sequence_number = 0

    def dispatcher(self, key: bytes) -> str:
        return self.replicas(key)[0]

    def servers(self, key: bytes) -> list[str]:
        """The head or the primary comes first, and the tail last."""
        return self.replicas(key)[1:]

    # The dispatcher

    def on_request(self, request: Request) -> None:
        key = request.key
        if self.id != self.dispatcher(key):
            self.forward(request, self.dispatcher(key))
            return
        self.open_requests[request.id] = request
        if request.is_read:
            self.send(self.server_for_query(key), "query", request.id, key)
        else:
            # The version has no clock yet, because the first server orders the updates.
            version = request.version(None)
            self.send(self.servers(key)[0], "update", request.id, key, version)

    def server_for_query(self, key: bytes) -> str:
        servers = self.servers(key)
        if self.scheme == "weak-chain":
            return self.random.choice(servers)
        return servers[-1] if self.scheme == "chain" else servers[0]

    def on_answer(self, sender: str, request_id: int, versions: list[Version]) -> None:
        if request := self.open_requests.pop(request_id, None):
            self.reply(request, versions)

    # The servers

    def on_query(self, sender: str, request_id: int, key: bytes) -> None:
        # Only a primary ever has earlier answers that this one must wait for.
        self.pending_answers.append(PendingAnswer(request_id, key, self.load(key), 0))
        self.send_ready_answers()

    def on_update(
        self, sender: str, request_id: int, key: bytes, update: Version
    ) -> None:
        self.sequence_number += 1
        version = Version(update.value, update.write, self.sequence_number)
        self.store(key, [version])
        if self.scheme != "primary-backup":
            self.pass_down_the_chain(request_id, key, version)
            return
        backups = self.servers(key)[1:]
        for backup in backups:
            self.send(backup, "difference", request_id, key, version)
        self.pending_answers.append(
            PendingAnswer(request_id, key, [version], len(backups))
        )
        self.send_ready_answers()

    def on_difference(
        self, sender: str, request_id: int, key: bytes, version: Version
    ) -> None:
        """Stores the result of an update, which is cheaper than computing it again."""
        self.store(key, [version])
        if self.scheme == "primary-backup":
            self.send(sender, "acknowledgement", request_id)
        else:
            self.pass_down_the_chain(request_id, key, version)

    def pass_down_the_chain(
        self, request_id: int, key: bytes, version: Version
    ) -> None:
        servers = self.servers(key)
        if self.id == servers[-1]:
            self.send(self.dispatcher(key), "answer", request_id, [version])
        else:
            successor = servers[servers.index(self.id) + 1]
            self.send(successor, "difference", request_id, key, version)

    def on_acknowledgement(self, sender: str, request_id: int) -> None:
        for answer in self.pending_answers:
            if answer.request_id == request_id:
                answer.missing_acknowledgements -= 1
        self.send_ready_answers()

    def send_ready_answers(self) -> None:
        """Answers in order, so that no query reveals an update that a backup still lacks."""
        pending = self.pending_answers
        while pending and pending[0].missing_acknowledgements == 0:
            answer = pending.popleft()
            dispatcher = self.dispatcher(answer.key)
            self.send(dispatcher, "answer", answer.request_id, answer.versions)
