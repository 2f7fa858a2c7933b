"""A small store whose first node holds everything, and the switches that make it wrong.

store.py node SWITCH [WORKLOAD]                a node program that speaks lockstep
store.py server SWITCH ID PORT DATA PRIMARY    a server on loopback
store.py client                                its client program

`protocol.py` plugs the same store in as a protocol.
"""

import json
import os
import socket
import socketserver
import sys
import threading


class Store:
    """`disk` has `get`, `put` and `clear`, and survives a restart."""

    def __init__(self, switch, disk, is_first, is_restart):
        self.switch, self.disk, self.previous = switch, disk, {}
        self.answers = not (
            switch == "answers-nothing"
            or (switch == "serves-on-one-node" and not is_first)
            or (switch == "hangs-after-restart" and is_restart)
        )
        if switch == "forgets-at-restart":
            disk.clear()
        self.deleted = {}

    def read(self, key, invented):
        value = self.disk.get(key)
        if key in self.deleted:
            self.disk.put(key, self.deleted.pop(key))
        return invented if self.switch == "invents-a-value" else value

    def write(self, key, value):
        self.deleted.pop(key, None)
        if self.switch == "applies-twice":
            # The second copy of each write arrives after the next write.
            value, self.previous[key] = self.previous.get(key, value), value
        if self.switch != "stores-nothing":
            self.disk.put(key, value)

    def delete(self, key, tombstone=None):
        old = self.disk.get(key)
        self.write(key, tombstone)
        if self.switch == "revives-deleted" and old is not None:
            self.deleted[key] = old

    def add(self, key, element):
        copies = {"stores-nothing": 0, "applies-twice": 2}.get(self.switch, 1)
        self.disk.put(key, (self.disk.get(key) or []) + copies * [element])

    def cas(self, key, expected, value):
        if self.disk.get(key) != expected:
            return False
        # It serves some, or no write would succeed.
        if self.switch == "refuses-matching-cas" and sum(str(value).encode()) % 2:
            return False
        self.write(key, value)
        return True


class Log(dict):
    """A disk in a folder, or without one in memory."""

    def __init__(self, folder):
        self.path = folder and f"{folder}/log"
        self.existed = bool(self.path) and os.path.exists(self.path)
        if self.path:
            with open(self.path, "a+") as file:
                file.seek(0)
                self.update(map(json.loads, file))

    def put(self, key, value):
        self[key] = value
        if self.path:
            with open(self.path, "a") as file:
                file.write(json.dumps([key, value]) + "\n")


def answer(store, body):
    """Answers a request of the workloads lin-kv, g-set and g-counter."""
    kind, key = body["type"], body.get("key")
    if kind == "read" and key is None:
        found = store.read("all", [10**6]) or []
        return {"value": sum(found) if "g-counter" in sys.argv else found}
    if kind == "read":
        value = store.read(key, 10**6)
        return {"type": "error", "code": 20} if value is None else {"value": value}
    if kind == "write":
        store.write(key, body["value"])
    elif kind != "cas":
        store.add("all", body.get("delta", body.get("element")))
    elif not store.cas(key, body["from"], body["to"]):
        return {"type": "error", "code": 22}
    return {}


def node(switch, *_):
    def send(src, dest, body):
        print(json.dumps({"src": src, "dest": dest, "body": body}))

    for line in sys.stdin:
        message = json.loads(line)
        src, me, body = message["src"], message["dest"], message["body"]
        reply = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
        if body["type"] == "init":
            first, disk = body["node_ids"][0], Log(body.get("folder"))
            store = Store(switch, disk, me == first, disk.existed)
            send(me, src, reply)
        elif store.answers and (me == first or switch == "never-forwards"):
            send(me, src, reply | answer(store, body))
        elif store.answers:
            send(src, first, body)
        send(me, "tidemark", {"type": "idle"})
        sys.stdout.flush()


idle = {}


def ask(host, port, *request):
    try:
        link = idle.setdefault(port, []).pop()
    except IndexError:
        link = socket.create_connection((host, int(port)), 10).makefile("rw")
    try:
        print(json.dumps(request), file=link, flush=True)
        result = json.loads(link.readline())
    except (OSError, ValueError):
        idle[port].clear()
        raise
    idle[port].append(link)
    return result


def server(switch, me, port, data, primary=""):
    disk, lock = Log(data), threading.Lock()
    wrong = Store(switch, disk, me == "n1", disk.existed)
    # No run would begin if its first write and read failed.
    right = Store("off", disk, True, False)

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            for line in self.rfile:
                verb, key, *rest = json.loads(line)
                store = right if "ready" in key and not disk.existed else wrong
                if not store.answers:
                    continue
                if primary:
                    result = ask(*primary.split(":"), verb, key, *rest)
                else:
                    with lock:
                        result = getattr(store, verb)(key, *rest)
                self.wfile.write(json.dumps(result).encode() + b"\n")

    class Server(socketserver.ThreadingTCPServer):
        allow_reuse_address, daemon_threads, request_queue_size = True, True, 256

    Server(("127.0.0.1", int(port)), Handler).serve_forever()


def client():
    from tidemark.client import serve

    def call(verb, *more):
        return lambda node, *rest: ask(node.host, node.port, verb, *rest, *more)

    read = call("read", "c9.9 ")
    serve(
        read,
        call("write"),
        delete=call("delete"),
        compare_and_set=call("cas"),
        add=call("add"),
        members=read,
        peek=read,
        peek_members=read,
    )


if __name__ == "__main__":
    {"node": node, "server": server, "client": client}[sys.argv[1]](*sys.argv[2:])
