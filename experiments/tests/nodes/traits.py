#!/usr/bin/env python3
"""A store whose first node holds everything in memory: traits.py TRAIT...

Each trait is a habit or a mistake of real nodes. The trait "lockstep" lets it run in the
simulator.
"""

import json
import os
import struct
import sys
import threading
import time

traits = set(sys.argv[1:])
elections = [float(it.split("=")[1]) for it in traits if it.startswith("election-at=")]
values, printing, served = {}, threading.Lock(), 0


def send(src, dest, body):
    if "encoded-twice" in traits:
        body = json.dumps(body)
    indent = 2 if "pretty" in traits else None
    message = {"src": src, "dest": dest, "body": body}
    if "extra-fields" in traits:
        del message["src"]
    line = json.dumps(message, indent=indent)
    end = "\n\n" if "blank-lines" in traits else "\n"
    with printing:
        print(line, end=end, flush="no-flush" not in traits)


def answer(request, **body):
    is_init = request["body"]["type"] == "init"
    field = "inReplyTo" if "no-in-reply-to" in traits and not is_init else "in_reply_to"
    body[field] = request["body"]["msg_id"]
    if "wrong-in-reply-to" in traits and not is_init:
        body[field] += 1000
    me = request["dest"]
    dest = me if "wrong-recipient" in traits and not is_init else request["src"]
    if "answers-c1" in traits and dest != "c0":
        dest = "c1"
    if "extra-fields" in traits and not is_init:
        body["key"] = request["body"]["key"]
    if "slow-answers" in traits:
        threading.Timer(0.1, send, [me, dest, body]).start()
    else:
        send(me, dest, body)


def start(request):
    me, nodes = request["dest"], request["body"]["node_ids"]
    if "slow-start" in traits:
        time.sleep(1.5)
    if "waits-for-go" in traits and not os.path.exists("go"):
        os.makedirs("started", exist_ok=True)
        while not os.path.exists("go"):
            time.sleep(0.1)
        time.sleep(0.3)
    if "debug-print" in traits:
        print("got init", flush=True)
    if "init-error" in traits:
        answer(request, type="error", code=13, text="config.json is missing")
        return None
    if "needs-peers" in traits:
        assert len(nodes) > 1
    if "service-at-init" in traits:
        send(me, "seq-kv", {"type": "write", "key": "k", "value": 0, "msg_id": 1})
        while json.loads(sys.stdin.readline())["src"] != "seq-kv":
            pass
    if "unknown-service" in traits:
        send(me, "lin-tso", {"type": "ts", "msg_id": 1})
    answer(request, type="init_ok")
    if "no-type" in traits:
        for node in nodes:
            send(me, node, {"kind": "hello"})
    return "n0" if "leader-n0" in traits else nodes[0]


def serve(request):
    global served
    body, served = request["body"], served + 1
    kind, key = body["type"], body.get("key")
    if "long-log" in traits:
        print("." * 30_000_000, file=sys.stderr)
    if "dies" in traits:
        raise KeyError("oops")
    if "thread-dies" in traits and served == 100:
        thread = threading.Thread(target=lambda: {}["oops"])
        thread.start()
        thread.join()
    if "thread-dies" in traits and served >= 100:
        return
    if "deadlock" in traits and served > 300:
        return
    is_electing = any(0 <= request["now"] - at < 5 for at in elections)
    if is_electing or "almost-dead" in traits and served > 300:
        answer(request, type="error", code=11)
    elif "other-workload" in traits and kind != "read":
        answer(request, type="error", code=10, text=f"unknown request {kind}")
    elif "other-workload" in traits:
        answer(request, type="read_ok", messages=[])
    elif "wrong-type" in traits:
        answer(request, type=kind)
    elif kind == "write":
        values[key] = str(body["value"]) if "strings" in traits else body["value"]
        if "refuses-but-writes" in traits and body["value"] % 3 == 0:
            answer(request, type="error", code=11)
        else:
            answer(request, type="write_ok")
    elif key not in values and "undefined" in traits:
        answer(request, type="read_ok")
    elif key not in values:
        answer(request, type="error", code="20" if "string-code" in traits else 20)
    elif kind == "read" and "wrong-field" in traits:
        answer(request, type="read_ok", val=values[key])
    elif kind == "read":
        answer(request, type="read_ok", value=values[key])
    elif values[key] == body["from"] or "wrong-cas" in traits:
        values[key] = body["to"]
        answer(request, type="cas_ok")
    else:
        answer(request, type="error", code=22)


def is_ignored(message):
    is_deaf = "followers-are-deaf" in traits and message["dest"] != leader
    return is_deaf or "deaf" in traits or "msg_id" not in message["body"]


for line in sys.stdin:
    message = json.loads(line)
    if "echoes" in traits:
        print(line, end="", file=sys.stderr, flush=True)
    if "strict-fields" in traits:
        assert set(message) <= {"id", "src", "dest", "body"}
    if "int32" in traits:
        struct.pack("i", message["body"].get("msg_id", 0))
    if message["body"].get("type") == "init":
        leader = start(message)
    elif is_ignored(message):
        pass
    elif "calls-itself" in traits:
        send(message["dest"], message["dest"], message["body"])
    elif "spins" in traits:
        while True:
            send(message["dest"], leader, {"kind": "hello"})
    elif "storm" in traits:
        send(
            message["dest"],
            "n1" if message["dest"] == leader else leader,
            message["body"],
        )
    elif "proxy" in traits:
        send(message["src"], "lin-kv", message["body"])
    elif message["dest"] != leader and "followers-refuse" in traits:
        answer(message, type="error", code=10)
    elif message["dest"] != leader:
        send(message["src"], leader, message["body"])
    else:
        serve(message)
    if "lockstep" in traits:
        now = message.get("now", 0)
        # A restless node asks to be woken at once. That is costly, and two seconds are
        # enough to show that time passes all the same.
        wake = now if "restless" in traits and now < 2 else None
        send(message["dest"], "tidemark", {"type": "idle", "wake": wake})
