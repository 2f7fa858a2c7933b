"""A store of one node for tests of machine faults. It appends each write to a file.

`journal.py HOST PORT DATA HOW` is a server, where HOW says how it makes a write durable, and
`journal.py client [TRAIT]` its client program.
"""

import ctypes
import json
import mmap
import os
import socket
import socketserver
import sys
import threading
import zlib


def appender(path, how):
    """Returns the lines that the file has, and a function that adds one."""
    flags = os.O_RDWR | os.O_CREAT | (os.O_DSYNC if how == "dsync" else 0)
    file = os.open(path, flags)
    text = os.pread(file, 1 << 20, 0).rstrip(b"\0")
    end = [text.rfind(b"\n") + 1]
    if how in ("mmap", "msync"):
        os.ftruncate(file, 1 << 20)
        pages = mmap.mmap(file, 1 << 20)
    if how == "reserves":
        keep_size, length = 1, ctypes.c_long(1 << 20)
        assert not ctypes.CDLL(None).fallocate(file, keep_size, ctypes.c_long(), length)

    def append(line):
        if how in ("mmap", "msync"):
            pages[end[0] : end[0] + len(line)] = line
        elif how in ("rename", "rename-unsynced"):
            with open(path, "rb") as old, open(path + ".new", "wb") as new:
                new.write(old.read() + line)
                new.flush()
                if how == "rename":
                    os.fsync(new.fileno())
            os.rename(path + ".new", path)
        else:
            written = os.pwrite(file, line, end[0])
            os.pwrite(file, line[written:], end[0] + written)
        end[0] += len(line)
        if how == "msync":
            pages.flush()
        if how == "late":
            threading.Thread(target=os.fsync, args=[file]).start()
        if how in ("fsync", "checksum", "hangs", "slow", "plain-bind"):
            os.fsync(file)

    return text[: end[0]].splitlines(), append


def server(host, port, data, how):
    path = data + ".journal" if "elsewhere" in how else data + "/journal"
    if how in ("hangs", "slow") and os.path.exists(path):
        threading.Event().wait(3 if how == "slow" else None)
    lines, append = appender(path, how)
    if how == "fragile" and os.path.exists(data + "/running"):
        sys.exit("the last shutdown was not clean")
    if how == "fragile":
        open(data + "/running", "w").close()
    held, lock = {}, threading.Lock()
    for line in lines:
        checksum, _, entry = line.partition(b" ")
        if how == "checksum" and checksum != b"%d" % zlib.crc32(entry):
            sys.exit("the journal is damaged")
        key, value = json.loads(entry)
        held.setdefault(key, []).append(value)

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            do, key, value, expected = json.loads(self.rfile.readline())
            with lock:
                values = held.setdefault(key, [])
                writes = do == "add" or do == "cas" and [None, *values][-1] == expected
                if writes:
                    entry = json.dumps([key, value]).encode()
                    append(b"%d %s\n" % (zlib.crc32(entry), entry))
                    values.append(value)
                if how == "elsewhere-with-log":
                    with open(data + "/log", "a") as log:
                        print(do, file=log)
                self.wfile.write(json.dumps([writes, values]).encode())

    socketserver.ThreadingTCPServer.allow_reuse_address = how != "plain-bind"
    socketserver.ThreadingTCPServer.request_queue_size = 128
    socketserver.ThreadingTCPServer((host, int(port)), Handler).serve_forever()


def ask(node, do, key, value=None, expected=None):
    with socket.create_connection((node.host, node.port), node.timeout) as link:
        link.sendall(json.dumps([do, key, value, expected]).encode() + b"\n")
        return json.loads(link.makefile().read())


def client(trait=None):
    from tidemark.client import serve

    def add(node, key, value):
        ask(node, "add", key, value)

    def members(node, key):
        values = ask(node, "get", key)[1]
        return [it[:-1] + "/" for it in values] if trait == "damages" else values

    def compare_and_set(node, key, expected, value):
        if trait == "never-compares":
            return ask(node, "add", key, value)[0]
        applied = ask(node, "cas", key, value, expected)[0]
        return None if trait == "no-return" else applied

    def leads(node):
        return {"nobody-leads": False, "all-lead": True}.get(trait, node.name == "n2")

    serve(
        lambda node, key: ask(node, "get", key)[1][-1:],
        add,
        compare_and_set=compare_and_set,
        add=add,
        members=members,
        leads=None if trait == "no-leads" else leads,
    )


client(*sys.argv[2:]) if sys.argv[1] == "client" else server(*sys.argv[1:])
