"""A protocol that stores nothing, and only counts."""

from tidemark.protocol import Protocol


class Counting(Protocol):
    def on_request(self, request):
        self.add_count("asked", 2)
        self.add_timing("wait", self.now / 100)
        if request.is_read and 1.05 < self.now < 1.15:
            self.add_count("lucky")
        self.reply(request, [])
