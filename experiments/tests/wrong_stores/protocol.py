"""The store of `store.py` as a protocol. Its first node copies all keys to the others."""

import os

from store import Store
from tidemark.protocol import Protocol, Version


class Primary(Protocol):
    switch = "off"

    def promises(self):
        return ["linearizable", "durable", "fresh", "session", "causal", "converges"]

    def start(self):
        is_first = self.id == self.nodes[0]
        self.data = Store(self.switch, self, is_first, self.incarnation > 1)
        self.latest = (0, 0.0)
        if is_first and self.data.answers:
            self.push()

    def on_request(self, request):
        if not self.data.answers:
            return
        if self.id != self.nodes[0]:
            self.forward(request, self.nodes[0])
        elif request.is_read:
            self.read(request)
        else:
            self.write(request)

    def read(self, request):
        found = self.data.read(request.key, Version(b"c9.9 ", request.id, 0))
        if self.switch == "predicts-a-write":
            found = Version(b"", request.id + 1, 0)
        if self.switch != "is-random" or os.urandom(1)[0] % 4:
            self.reply(request, [found] if found else [])

    def write(self, request):
        version, name = request.version(0), f"{request.id}."
        if not self.saved(name):
            self.save(name, True)
            change = self.data.write if version.value else self.data.delete
            change(request.key, version)
        assert self.switch != "panics"
        if self.switch == "refuses-but-writes" and request.id % 3 == 0:
            self.refuse(request, "no")
        self.reply(request, [version])

    def push(self):
        held = {key: self.load(key) for key in self.keys()}
        for node in self.nodes[1:]:
            self.send(node, "copy", (self.incarnation, self.now), held)
        self.set_timer(0.5, self.push)

    def on_copy(self, _, sent, held):
        if self.data.answers and sent > self.latest:
            self.latest = sent
            for key, versions in held.items():
                if versions != self.load(key):
                    self.store(key, versions)

    def get(self, key):
        return next(iter(self.load(key)), None)

    def put(self, key, version):
        self.store(key, [version])

    def clear(self):
        for key in self.keys():
            self.store(key, [])
