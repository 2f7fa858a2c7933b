"""A client in grpcio: it writes keys, reads them, and prints how many values came back.

    python grpc_calls.py ADDRESS keys|several-keys COUNT

It is a process of its own, because a child's peak memory includes that of its parent.
"""

import sys
from collections.abc import Callable
from typing import Any

import grpc  # type: ignore[import-untyped]
from google.protobuf import descriptor_pool, message_factory  # type: ignore[import-untyped]
from grpc_reflection.v1alpha import proto_reflection_descriptor_database as reflection  # type: ignore[import-untyped]

KEYS_PER_REQUEST = 100
VALUE = bytes(100)


def method(channel: Any, service: str, name: str) -> Callable[..., Any]:
    """Finds a method by reflection. The function that is returned takes the request's fields."""
    pool = descriptor_pool.DescriptorPool(
        reflection.ProtoReflectionDescriptorDatabase(channel)
    )
    found = pool.FindServiceByName(service).methods_by_name[name]
    request, reply = map(
        message_factory.GetMessageClass, [found.input_type, found.output_type]
    )
    stub = channel.unary_unary(
        f"/{service}/{name}", request.SerializeToString, reply.FromString
    )
    return lambda **fields: stub(request(**fields))


def single_keys(channel: Any, keys: list[str]) -> int:
    put, get = (method(channel, "tidemark.v1.Kv", name) for name in ["Put", "Get"])
    for key in keys:
        put(key=key, value=VALUE)
    return sum(get(key=key).versions[0].value == VALUE for key in keys)


def several_keys(channel: Any, keys: list[str]) -> int:
    put, get = (method(channel, "tidemark.v1.MultiKv", name) for name in ["Put", "Get"])
    found = 0
    for first in range(0, len(keys), KEYS_PER_REQUEST):
        some = keys[first : first + KEYS_PER_REQUEST]
        put(writes=[{"key": key, "value": VALUE} for key in some])
        found += sum(
            result.get.versions[0].value == VALUE for result in get(keys=some).results
        )
    return found


def main() -> None:
    address, calls, count = sys.argv[1:]
    keys = [f"key{number}" for number in range(int(count) // 2)]
    with grpc.insecure_channel(address, [("grpc.enable_http_proxy", 0)]) as channel:
        print({"keys": single_keys, "several-keys": several_keys}[calls](channel, keys))


if __name__ == "__main__":
    main()
