"""Checks the versions that come with an input against those that Python has to ask for.

An input serves only the first `load` of a key, and only if it names the key as bytes.
"""

from tidemark.protocol import Protocol, Request, Version


class Loading(Protocol):
    hides_keys = False
    """Whether messages name their key as text, so that no versions come with them."""

    def on_request(self, request: Request) -> None:
        written = [] if request.is_read else [request.version([self.wall_clock])]
        key = request.key.decode() if self.hides_keys else request.key
        for node in self.nodes:
            self.send(node, "visit", key, written)
        self.reply(request, written)

    def on_visit(self, sender: str, name: bytes | str, written: list[Version]) -> None:
        key = name.encode() if isinstance(name, str) else name
        # A damaged copy must be recorded after this event, and only if it is loaded.
        self.add_count("visits")
        if self.random.random() < 0.7:
            self.check(key)
        if written:
            self.store(key, written)
            self.check(key)

    def check(self, key: bytes) -> None:
        first = self.load(key)
        expected = repr(first)
        for version in first:
            version.clock.append("changed")
        first.clear()
        assert repr(self.load(key)) == expected
