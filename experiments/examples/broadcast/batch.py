#!/usr/bin/env python3
"""Broadcast: every 200 ms, sends each neighbour the values it has not acknowledged."""

import json
import sys
import threading
import time
from typing import Any

me = ""
values: set[int] = set()
waiting: dict[str, set[int]] = {}  # what each neighbour may lack
lock = threading.Lock()


def send(dest: str, **body: Any) -> None:
    print(json.dumps({"src": me, "dest": dest, "body": body}), flush=True)


def learn(sender: str, received: set[int]) -> None:
    new = received - values
    values.update(new)
    for lacking in waiting.values():
        lacking.update(new)
    waiting.get(sender, set()).difference_update(received)


def send_batches() -> None:
    while True:
        time.sleep(0.2)
        with lock:
            for neighbour, lacking in waiting.items():
                if lacking:
                    send(neighbour, type="batch", values=sorted(lacking))


threading.Thread(target=send_batches, daemon=True).start()
for line in sys.stdin:
    message = json.loads(line)
    sender, body = message["src"], message["body"]
    answer = {"type": body["type"] + "_ok", "in_reply_to": body.get("msg_id")}
    with lock:
        if body["type"] == "init":
            me = body["node_id"]
            send(sender, **answer)
        elif body["type"] == "topology":
            waiting = {neighbour: set(values) for neighbour in body["topology"][me]}
            send(sender, **answer)
        elif body["type"] == "read":
            send(sender, **answer, messages=sorted(values))
        elif body["type"] == "broadcast":
            learn(sender, {body["message"]})
            send(sender, **answer)
        elif body["type"] == "batch":
            learn(sender, set(body["values"]))
            send(sender, type="batch_ok", values=body["values"])
        elif body["type"] == "batch_ok":
            waiting[sender].difference_update(body["values"])
lock.acquire()  # keeps the other thread from printing while Python exits
