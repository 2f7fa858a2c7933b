"""A client in grpcio keeps its own log of calls under faults, and compares it with the history.

    python client_log.py target/debug/tidemark [--timed]

It knows the messages only by reflection. A reply that comes near its deadline may or may
not count: near is 5 ms with --timed, which also compares latencies, and otherwise half
the deadline.
"""

import collections
import csv
import itertools
import json
import random
import statistics
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import unquote_to_bytes

import grpc
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import (
    ProtoReflectionDescriptorDatabase,
)

CLIENTS, CALLS, DEADLINE_S, KEPT_BYTES = 25, 8, 1.5, 40
# Each client makes its calls once under each entry: 2,000 calls in all.
FAULTS = [
    [],
    ['loss = 0.1, links = "clients"'],
    ['latency = { exponential = "250ms" }, links = "clients"'],
    ['loss = 0.3, links = "peers"'],
    ['latency = { exponential = "100ms" }, links = "peers"'],
    ['partition = { isolate = "n2" }'],
    ['partition = { isolate = "n4", clients = true }'],
    ['crash = "n3"'],
    ['crash = "n1"', 'loss = 0.05, links = "clients"'],
    ['duplicate = 0.2, links = "peers"', 'reset = 0.1, links = "clients"'],
]
TEXTS = ["", "=1+1", "(empty)", 'a,"b"|c', "50%25\n", " Äpfel…", "long " * 20]


def connect(address, service):
    channel = grpc.insecure_channel(address, [("grpc.enable_http_proxy", 0)])
    pool = DescriptorPool(ProtoReflectionDescriptorDatabase(channel))
    methods = {}
    for method in pool.FindServiceByName(service).methods:
        request, reply = map(GetMessageClass, [method.input_type, method.output_type])
        path = f"/{service}/{method.name}"
        stub = channel.unary_unary(path, request.SerializeToString, reply.FromString)
        methods[method.name] = (stub, request)

    def call(name, timeout=120, **fields):
        stub, request = methods[name]
        return stub(request(**fields), timeout=timeout)

    return call


def make_calls(nodes, key, log):
    """Each client has a key of its own, so its calls are the rows of that key, in order."""
    for _ in range(CALLS):
        dice = random.Random(f"{key} {len(log)}")
        time.sleep(dice.uniform(0, 0.05))
        kind = dice.choices(["get", "put", "delete"], [5, 4, 1])[0]
        call = {"kind": kind, "asked": dice.choice(sorted(nodes))}
        call |= {"values": [], "source": None, "clock": "", "context": b""}
        fields = {"key": key}
        sources = [index for index, it in enumerate(log) if it["context"]]
        if kind != "get" and sources and dice.random() < 0.8:
            call["source"] = sources[-1]
            fields["context"] = log[sources[-1]]["context"]
        if kind == "put":
            fields["value"] = dice.choice(
                [dice.choice(TEXTS).encode(), dice.randbytes(12)]
            )
            call["values"] = [fields["value"]]
        call["begun"] = time.monotonic_ns()
        try:
            reply = nodes[call["asked"]](kind.title(), DEADLINE_S, **fields)
            call |= {
                "ended": time.monotonic_ns(),
                "status": "OK",
                "context": reply.context,
            }
            call["clock"] = " ".join(f"{it.actor}:{it.counter}" for it in reply.clock)
            if kind == "get":
                call["values"] = [version.value for version in reply.versions]
        except grpc.RpcError as error:
            call |= {"ended": time.monotonic_ns(), "status": error.code().name}
        log.append(call)


def drive(cluster):
    control = connect(cluster["control"], "tidemark.v1.Cluster")
    nodes = {
        name: connect(at, "tidemark.v1.Kv") for name, at in cluster["nodes"].items()
    }
    logs = {f"key-{number}": [] for number in range(CLIENTS)}
    with ThreadPoolExecutor(CLIENTS) as pool:
        for rules in FAULTS:
            clients = [pool.submit(make_calls, nodes, *it) for it in logs.items()]
            # Some calls are in flight when a fault begins.
            for rule in rules:
                control("Fault", rule=rule)
            for client in clients:
                client.result()
            control("Heal")
    control("Down")
    return logs


def values_of(cell):
    """Each value, and whether it was cut, as the manual describes the column."""
    return [
        (
            b"" if it == "(empty)" else unquote_to_bytes(it.removesuffix("…")),
            it.endswith("…"),
        )
        for it in (cell.split("|") if cell else [])
    ]


def compare(logs, rows, epoch_ns, near_s):
    """Returns the latencies' differences in ms, for all calls whose reply was not near its deadline."""
    assert (
        len({row["operation"] for row in rows})
        == len(rows)
        == sum(map(len, logs.values()))
    )
    differences = []
    for key, log in logs.items():
        own = sorted(
            (it for it in rows if it["key"] == key),
            key=lambda it: int(it["invoked_ns"]),
        )
        for call, row in zip(log, own, strict=True):
            both = (call, row)
            source = "" if call["source"] is None else own[call["source"]]["operation"]
            assert (row["kind"], row["asked"], row["context_from"]) == (
                call["kind"],
                call["asked"],
                source,
            ), both
            assert row["timed_by"] == "proxy", both
            assert not row["values"].startswith(tuple("=+-@")), both
            invoked, returned = int(row["invoked_ns"]), int(row["returned_ns"])
            assert call["begun"] <= epoch_ns + invoked, both
            waited_s = (epoch_ns + returned - call["begun"]) / 1e9
            if row["status"] != call["status"] and abs(waited_s - DEADLINE_S) <= near_s:
                assert call["status"] == "DEADLINE_EXCEEDED", both
                continue
            assert (row["status"], row["clock"]) == (call["status"], call["clock"]), (
                both
            )
            assert row["outcome"] == outcome_of(call), both
            kept = [(it[:KEPT_BYTES], len(it) > KEPT_BYTES) for it in call["values"]]
            assert values_of(row["values"]) == kept, both
            differences.append(
                abs(call["ended"] - call["begun"] - returned + invoked) / 1e6
            )
    return differences


def outcome_of(call):
    if call["status"] == "OK":
        return "ok"
    is_open = call["status"] in {"DEADLINE_EXCEEDED", "UNAVAILABLE", "CANCELLED"}
    return "unknown" if is_open and call["kind"] != "get" else "failed"


def main():
    is_timed = "--timed" in sys.argv
    with tempfile.TemporaryDirectory() as out:
        command = [sys.argv[1], "cluster", "up", "systems/dynamo-course", "--out", out]
        command += [
            "--for",
            "10m",
            "--set",
            f"limits.recorded_value_bytes={KEPT_BYTES}",
        ]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
            try:
                next(line for line in process.stdout if "ends by itself" in line)
                cluster = json.loads(Path(out, "cluster.json").read_text())
                logs = drive(cluster)
                print(process.stdout.read())
            finally:
                process.kill()
        with Path(cluster["folder"], "ops.csv").open(
            newline="", encoding="utf-8"
        ) as file:
            rows = list(csv.DictReader(file))
    differences = compare(
        logs, rows, cluster["epoch_ns"], 0.005 if is_timed else DEADLINE_S / 2
    )
    statuses = collections.Counter(
        it["status"] for it in itertools.chain(*logs.values())
    )
    assert {"OK", "DEADLINE_EXCEEDED", "UNAVAILABLE"} <= set(statuses), statuses
    assert len(differences) >= 0.99 * len(rows), len(differences)
    print(f"{len(differences)} of {len(rows)} calls are the same: {dict(statuses)}")
    if is_timed:
        ranks = statistics.quantiles(differences, n=100)
        print(
            f"latencies differ by {ranks[49]:.2f} ms (median), {ranks[98]:.2f} ms (p99)"
        )


main()
