#!/usr/bin/env python3
"""Compares the CPU time and the memory of the fault proxy with those of Toxiproxy and haproxy.

    netfuzz/benches/proxies.py target/release/tidemark PATH-OF-TOXIPROXY-SERVER

The proxies forward writes to Redis, and gRPC calls to one of Tidemark's nodes. It needs Linux, and
Debian's packages redis-server, haproxy and nghttp2-client.
"""

import json
import re
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from http.client import HTTPConnection
from pathlib import Path
from typing import NamedTuple

TIDEMARK, TOXIPROXY = sys.argv[1:]
ROUNDS = 3
# A row's name, the delay of responses in ms, and the options of redis-benchmark.
TCP_ROWS = [
    ("no rule, 1 client", 0, "-c 1 -n 10000"),
    ("no rule, 50 clients", 0, "-c 50 -n 60000"),
    ("5 ms, 200 clients", 5, "-c 200 -n 60000"),
    ("no rule, 1 MB values", 0, "-c 4 -n 600 -d 1000000"),
    ("5 ms, 1 client", 5, "-c 1 -n 600"),
]
# The calls in flight, and the calls of one turn.
GRPC_ROWS = [(1, 4000), (16, 20000), (128, 40000)]
# A gRPC frame with a `PutRequest` for the key "k" and a value of 100 bytes.
PUT = b"\0\0\0\0\x69\x0a\x01k\x12\x64" + bytes(100)
PLAN = """extends = "quickstart"
cluster.nodes = 1
replication = { n = 1, r = 1, w = 1 }
versioning.kind = "last-write"
fault = []"""
HAPROXY = """global
    nbthread 1
    maxconn 4096
    tune.h2.max-concurrent-streams 4096
listen calls
    mode http
    http-reuse always
    bind 127.0.0.1:{port} proto h2
    server node 127.0.0.1:{upstream} proto h2
"""


class Server(NamedTuple):
    port: int
    pid: int

    def cpu_seconds(self) -> float:
        threads = Path(f"/proc/{self.pid}/task").glob("*/schedstat")
        return sum(int(thread.read_text().split()[0]) for thread in threads) / 1e9

    def peak_mb(self) -> float:
        status = Path(f"/proc/{self.pid}/status").read_text()
        return int(status.split("VmHWM:")[1].split()[0]) / 1000


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


def write(name: str, text: str) -> Path:
    (FOLDER / name).write_text(text)
    return FOLDER / name


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextmanager
def serve(port: int, *command: object) -> Iterator[Server]:
    """Runs a command that listens on `port`."""
    words = list(map(str, command))
    with subprocess.Popen(
        words, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    ) as process:
        try:
            deadline = time.monotonic() + 30
            while not is_listening(port):
                if process.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"this command does not listen: {' '.join(words)}")
                time.sleep(0.05)
            yield Server(port, process.pid)
        finally:
            process.kill()


def netfuzz(
    kind: str, upstream: int, delay_ms: int = 0
) -> AbstractContextManager[Server]:
    port = free_port()
    text = f'[[link]]\nkind = "{kind}"\nlisten = "127.0.0.1:{port}"\nupstream = "127.0.0.1:{upstream}"\n'
    if delay_ms:
        text += f'[[rule]]\ndirection = "response"\nlatency.constant = "{delay_ms}ms"'
    rules = write("rules.toml", text)
    return serve(port, TIDEMARK, "netfuzz", "run", rules, "--api", "127.0.0.1:0")


@contextmanager
def toxiproxy(upstream: int, delay_ms: int) -> Iterator[Server]:
    api, port = free_port(), free_port()

    def post(path: str, **body: object) -> None:
        connection = HTTPConnection("127.0.0.1", api)
        connection.request("POST", path, json.dumps(body))
        assert connection.getresponse().status < 300, f"Toxiproxy has refused {body}"

    with serve(api, TOXIPROXY, "-host", "127.0.0.1", "-port", api) as server:
        post(
            "/proxies",
            name="redis",
            listen=f"127.0.0.1:{port}",
            upstream=f"127.0.0.1:{upstream}",
        )
        if delay_ms:
            post(
                "/proxies/redis/toxics",
                type="latency",
                attributes={"latency": delay_ms},
            )
        yield Server(port, server.pid)


def haproxy(upstream: int) -> AbstractContextManager[Server]:
    port = free_port()
    settings = write("haproxy.cfg", HAPROXY.format(port=port, upstream=upstream))
    return serve(port, "haproxy", "-db", "-f", settings)


def set_keys(options: str, port: int) -> None:
    command = f"redis-benchmark -p {port} -t set {options}"
    subprocess.run(command.split(), check=True, capture_output=True, timeout=100)


def put_values(in_flight: int, count: int, port: int) -> None:
    command = f"h2load -m {in_flight} -n {count} -d {FOLDER / 'put'} -H te:trailers -H content-type:application/grpc"
    url = f"http://127.0.0.1:{port}/tidemark.v1.Kv/Put"
    output = subprocess.check_output([*command.split(), url], text=True, timeout=100)
    # A call that fails has the HTTP status 200 too, but no message with its prefix of 5 bytes.
    received = int(re.findall(r"\((\d+)\) data", output)[0])
    assert received >= 5 * count, output


def compare(
    name: str, load: Callable[[int], None], ours: Server, theirs: Server
) -> None:
    """Prints a row. The ratios are taken within a round, because the machine's speed varies."""

    def turn(proxy: Server) -> float:
        before = proxy.cpu_seconds()
        load(proxy.port)
        return proxy.cpu_seconds() - before

    ratios = [turn(theirs) / turn(ours) for _ in range(ROUNDS)]
    print(
        f"{name:22} {statistics.median(ratios):.2f} [{min(ratios):.2f}, {max(ratios):.2f}]"
        f"   {ours.peak_mb():.0f} MB beside {theirs.peak_mb():.0f} MB"
    )


def compare_on_tcp() -> None:
    print("requests per CPU second, as a multiple of Toxiproxy's; peak memory")
    redis = free_port()
    with serve(
        redis, "redis-server", "--port", redis, "--bind", "127.0.0.1", "--save", ""
    ):
        for name, delay_ms, options in TCP_ROWS:
            with (
                netfuzz("tcp", redis, delay_ms) as ours,
                toxiproxy(redis, delay_ms) as theirs,
            ):
                compare(name, partial(set_keys, options), ours, theirs)


def compare_on_grpc() -> None:
    print("gRPC calls per CPU second, as a multiple of haproxy's; peak memory")
    node, plan = free_port(), write("plan.toml", PLAN)
    (FOLDER / "put").write_bytes(PUT)
    listen = f"127.0.0.1:{node}"
    with serve(
        node, TIDEMARK, "node", "--id", "n1", "--plan", plan, "--listen", listen
    ):
        for in_flight, count in GRPC_ROWS:
            with netfuzz("grpc", node) as ours, haproxy(node) as theirs:
                compare(
                    f"{in_flight} in flight",
                    partial(put_values, in_flight, count),
                    ours,
                    theirs,
                )


with tempfile.TemporaryDirectory() as temporary:
    FOLDER = Path(temporary)
    compare_on_tcp()
    compare_on_grpc()
