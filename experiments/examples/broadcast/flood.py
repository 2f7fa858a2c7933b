#!/usr/bin/env python3
"""Broadcast: passes each new value at once to all neighbours but its sender.

What a neighbour has not acknowledged is sent again each second.
"""

import itertools
import json
import sys
import threading
import time
from typing import Any

me = ""
neighbours: list[str] = []
values: set[int] = set()
waiting: dict[int, tuple[str, int, float]] = {}  # by msg_id: neighbour, value, time
msg_ids = itertools.count(1)
lock = threading.Lock()


def send(dest: str, **body: Any) -> None:
    print(json.dumps({"src": me, "dest": dest, "body": body}), flush=True)


def pass_on(msg_id: int, neighbour: str, value: int) -> None:
    waiting[msg_id] = neighbour, value, time.monotonic()
    send(neighbour, type="broadcast", message=value, msg_id=msg_id)


def retry() -> None:
    while True:
        time.sleep(0.1)
        with lock:
            for msg_id, (neighbour, value, sent) in list(waiting.items()):
                if time.monotonic() - sent >= 1:
                    pass_on(msg_id, neighbour, value)


threading.Thread(target=retry, daemon=True).start()
for line in sys.stdin:
    message = json.loads(line)
    sender, body = message["src"], message["body"]
    answer = {"type": body["type"] + "_ok", "in_reply_to": body.get("msg_id")}
    with lock:
        if body["type"] == "init":
            me = body["node_id"]
            send(sender, **answer)
        elif body["type"] == "topology":
            neighbours = body["topology"][me]
            send(sender, **answer)
        elif body["type"] == "read":
            send(sender, **answer, messages=sorted(values))
        elif body["type"] == "broadcast":
            if body["message"] not in values:
                values.add(body["message"])
                for neighbour in neighbours:
                    if neighbour != sender:
                        pass_on(next(msg_ids), neighbour, body["message"])
            send(sender, **answer)
        elif body["type"] == "broadcast_ok":
            waiting.pop(body["in_reply_to"], None)
lock.acquire()  # keeps the other thread from printing while Python exits
