"""Sends each write to all nodes, and reads one. The highest Lamport clock wins.

It counts confirmations, and not the nodes that have confirmed.
"""

from tidemark.protocol import Protocol


class Lamport(Protocol):
    promise = "converges"
    confirmations = 1
    ticks = 1

    def promises(self):
        return self.promise.split()

    def start(self):
        self.time, self.open = 0, {}

    def on_request(self, request):
        if request.is_read:
            self.reply(request, self.load(request.key))
            return
        self.time += self.ticks
        version = request.version((self.time, self.id))
        self.open[request.id] = (request, [])
        for node in self.nodes:
            self.send(node, "copy", request.key, version)

    def on_copy(self, sender, key, version):
        self.time = max(self.time, version.clock[0])
        if all(it.clock < version.clock for it in self.load(key)):
            self.store(key, [version])
        self.send(sender, "copied", version)

    def on_copied(self, sender, version):
        request, senders = self.open[version.write]
        senders.append(sender)
        if len(senders) == self.confirmations:
            self.reply(request, [version])
