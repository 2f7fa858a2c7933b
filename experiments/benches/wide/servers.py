"""Jobs of a running store, through gRPC, Redis, REST, the Rust client and the command line.

The servers' cost counts, and that of Tidemark's own clients. That of other clients does not.
"""

import http.client
import json
import re
import socket
import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from pathlib import Path

from job import Job, Yardstick
from trial import Trial, expect

HERE = Path(__file__).resolve().parent
# Nothing is refused or times out, however busy the machine is.
PLAN = """
extends = "quickstart"
network = []
fault = []
repair = []
admission.policy = "open"
front.protocols = ["redis", "rest"]
"""
ALONE = 'cluster.nodes = 1\nreplication = { n = 1, timeout = "10s" }'
QUORUMS = 'cluster.nodes = 3\nreplication = { r = 2, w = 2, timeout = "10s" }\nstorage = { kind = "lsm", sync = "off" }'
LOG = 'cluster.nodes = 1\nreplication = { kind = "raft", n = 1, timeout = "10s", keep = 1_000_000, collections = [{ prefix = "topic/", kind = "topic" }] }'
SET = "SET key:__rand_int__ apples"


@dataclass(frozen=True)
class Addresses:
    grpc: str
    redis: str
    rest: str


Store = Callable[[Trial], AbstractContextManager[Addresses]]
Load = Callable[[Trial, Addresses], object]


@contextmanager
def node(trial: Trial, settings: str = ALONE) -> Iterator[Addresses]:
    """One node that keeps its keys in memory."""
    (trial.folder / "plan.toml").write_text(PLAN + settings)
    words: list[str | Path] = [trial.program, "node", "--id=n1", "--plan=plan.toml"]
    with trial.serving(words, "serves rest") as printed:
        yield Addresses(*re.findall(r"127\.0\.0\.1:\d+", printed))


def log(trial: Trial) -> AbstractContextManager[Addresses]:
    return node(trial, LOG)


@contextmanager
def cluster(trial: Trial) -> Iterator[Addresses]:
    """Three nodes on disk, behind the proxy. The observer records every call, and writes a report at the end."""
    (trial.folder / "plan.toml").write_text(PLAN + QUORUMS)
    with trial.serving([trial.program, "cluster", "up", "plan.toml"], "n3"):
        record = json.loads((trial.folder / "results/cluster.json").read_text())
        fronts = record["fronts"]
        yield Addresses(
            record["nodes"]["n1"], fronts["redis"]["n1"], fronts["rest"]["n1"]
        )
    with (trial.folder / "results/latest/ops.csv").open() as history:
        expect("recorded calls", sum(1 for _ in history), trial.size)


@contextmanager
def redis_server(trial: Trial) -> Iterator[Addresses]:
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    words: list[str | Path] = [
        "redis-server",
        "--bind",
        "127.0.0.1",
        "--port",
        str(port),
        "--save",
        "",
    ]
    with trial.serving(words, "Ready to accept"):
        yield Addresses("", f"127.0.0.1:{port}", "")


def redis(trial: Trial, at: Addresses, program: str, arguments: str) -> str:
    port = at.redis.rpartition(":")[2]
    return trial.uncounted.execute([program, "-p", port, *arguments.split()])


def repeat(command: str, counted_by: str, pipeline: int = 16) -> Load:
    """Sends a command of Redis again and again. redis-benchmark fails at the first error."""

    def load(trial: Trial, at: Addresses) -> None:
        options = f"-q -c 4 -P {pipeline} -n {trial.size} -r 1000000000"
        redis(trial, at, "redis-benchmark", f"{options} {command}")
        found = redis(trial, at, "redis-cli", counted_by)
        expect(counted_by, int(found), 0.99 * trial.size)

    return load


def rest(trial: Trial, at: Addresses) -> None:
    connection = http.client.HTTPConnection(at.rest)
    found = 0
    for number in range(trial.size // 2):
        value = b"%100d" % number
        connection.request("POST", f"/d/key{number}", value)
        connection.getresponse().read()
        connection.request("GET", f"/d/key{number}")
        found += connection.getresponse().read() == value
    connection.close()
    expect("values read back", found, trial.size // 2)


def grpc(calls: str) -> Load:
    def load(trial: Trial, at: Addresses) -> None:
        script = HERE / "grpc_calls.py"
        found = trial.uncounted.execute(
            [sys.executable, script, at.grpc, calls, str(trial.size)]
        )
        expect("values read back", int(found), trial.size // 2)

    return load


def rust(calls: str) -> Load:
    def load(trial: Trial, at: Addresses) -> None:
        found = trial.execute(
            [trial.tool("rust-client"), at.grpc, calls, str(trial.size)]
        )
        expect("values read back", int(found), trial.size // 2)

    return load


def fill(trial: Trial, at: Addresses, write: str = SET) -> None:
    redis(
        trial,
        at,
        "redis-benchmark",
        f"-q -c 1 -P 20 -n {trial.size} -r 1000000000 {write}",
    )


def redis_scan(trial: Trial, at: Addresses) -> None:
    fill(trial, at)
    expect(
        "keys", redis(trial, at, "redis-cli", "--scan").count("\n"), 0.99 * trial.size
    )


def transactions(trial: Trial, at: Addresses) -> None:
    """Ten transactions, each with a tenth of the commands."""
    host, _, port = at.redis.rpartition(":")
    with socket.create_connection((host, int(port))) as connection:
        replies = connection.makefile("rb")
        for first in range(10):
            commands = [
                f"SET key{number} apples" for number in range(first, trial.size, 10)
            ]
            connection.sendall("\r\n".join(["MULTI", *commands, "EXEC", ""]).encode())
            lines = [replies.readline() for _ in range(len(commands) + 2)]
            expect("served transactions", lines[-1].startswith(b"*"), 1)
            for _ in commands:
                replies.readline()
    expect("keys", int(redis(trial, at, "redis-cli", "DBSIZE")), trial.size)


def listing(write: str, command: str) -> Load:
    """Fills the store through Redis, and lists its contents on the command line."""

    def load(trial: Trial, at: Addresses) -> None:
        fill(trial, at, write)
        printed = trial.run(f"{command.format(size=trial.size)} --address {at.grpc}")
        expect("lines", printed.count("\n"), 0.99 * trial.size)

    return load


def shell(trial: Trial, at: Addresses) -> None:
    with (trial.folder / "typed.txt").open("w") as file:
        file.writelines(
            f"put k{number} apples\nget k{number}\n"
            for number in range(trial.size // 2)
        )
    printed = trial.execute(
        ["sh", "-c", '"$0" shell --address "$1" <typed.txt', trial.program, at.grpc]
    )
    expect("values read back", printed.count("apples"), trial.size // 2)


def served(store: Store, load: Load) -> Callable[[Trial], None]:
    def work(trial: Trial) -> None:
        with store(trial) as addresses:
            load(trial, addresses)

    return work


def job(name: str, size: int, store: Store, load: Load) -> Job:
    return Job(name, size, "calls", served(store, load))


def beside_redis(name: str, size: int, load: Load) -> Job:
    yardstick = Yardstick("redis-server", served(redis_server, load))
    return Job(name, size, "calls", served(node, load), yardstick)


JOBS = [
    job("grpc/keys", 10_000, node, grpc("keys")),
    job("grpc/several-keys", 100_000, node, grpc("several-keys")),
    job("grpc/cluster", 5000, cluster, grpc("keys")),
    job("rust/keys", 20_000, node, rust("keys")),
    job("rust/topic", 20_000, log, rust("topic")),
    job("rest/keys", 10_000, node, rest),
    job("rest/cluster", 5000, cluster, rest),
    beside_redis("redis/set", 50_000, repeat(SET, "DBSIZE", pipeline=1)),
    beside_redis("redis/pipelines", 200_000, repeat(SET, "DBSIZE")),
    job("redis/log", 100_000, log, repeat(SET, "DBSIZE")),
    job("redis/scan", 100_000, node, redis_scan),
    job("redis/transactions", 90_000, log, transactions),
    job("redis/counter", 100_000, node, repeat("INCR one", "GET one")),
    job("redis/list", 5000, node, repeat("RPUSH one apples", "LLEN one")),
    job("redis/set-members", 5000, node, repeat("SADD one __rand_int__", "SCARD one")),
    job("redis/hash", 5000, node, repeat("HSET one __rand_int__ apples", "HLEN one")),
    job("redis/cluster", 10_000, cluster, repeat(SET, "DBSIZE")),
    job("cli/shell", 4000, node, shell),
    job("cli/scan", 100_000, node, listing(SET, "scan")),
    job(
        "cli/subscribe",
        100_000,
        log,
        listing(SET, "subscribe --from start --count {size}"),
    ),
    job(
        "cli/topic",
        100_000,
        log,
        listing("SET topic/one apples", "get topic/one --offset 0"),
    ),
]
