"""Claims to be linearizable, but acknowledges a write before the other nodes have it."""

import json

from tidemark.protocol import Protocol


class Eager(Protocol):
    assumed = "[]"

    def promises(self):
        return ["linearizable"]

    def assumptions(self):
        return json.loads(self.assumed)

    def on_request(self, request):
        if not request.is_read:
            self.note("waits for <nobody>")
            version = request.version(7)
            self.store(request.key, [version])
            for node in self.nodes:
                self.send(node, "copy", request.key, version)
        self.reply(request, self.load(request.key))

    def on_copy(self, sender, key, version):
        self.store(key, [version])
