"""Keeps keys on one node alone, and serves them through messages to itself.

The messages have the names of the handlers for requests of several keys.
"""

from tidemark.protocol import Protocol


class MultiMessage(Protocol):
    def start(self):
        self.reads = {}
        self.writes = []

    def on_request(self, request):
        if request.is_read:
            self.reads[request.id] = request
            self.send(self.id, "multi_read", request.id)
        else:
            self.writes.append(request)
            self.send(self.id, "multi_write")

    def on_multi_read(self, sender, read):
        request = self.reads.pop(read)
        self.reply(request, self.load(request.key))

    def on_multi_write(self, sender):
        request = self.writes.pop(0)
        version = request.version(self.wall_clock)
        self.store(request.key, [version])
        self.reply(request, [version])
