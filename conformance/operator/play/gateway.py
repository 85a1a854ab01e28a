"""The requests that clients make, in the terms of etcd's JSON gateway."""

import base64
import zlib
from collections.abc import Callable
from dataclasses import dataclass, replace

from .ledger import Content, Value
from .web import Endpoint

# No lease ends during a sequence.
LEASE_SECONDS = 86_400


@dataclass(frozen=True)
class Write:
    """A request, and its effect on the model. To repeat it leaves the same content."""

    path: str
    body: object
    effect: Callable[[Content], Content]


@dataclass(frozen=True)
class Reading:
    content: Content
    revision: int


def put(key: str, data: bytes, lease: int = 0) -> Write:
    body = {"key": _encode(key.encode()), "value": _encode(data), "lease": lease}
    value = Value(zlib.crc32(data), lease)
    return Write("/v3/kv/put", body, lambda content: content.with_key(key, value))


def delete(key: str) -> Write:
    body = {"key": _encode(key.encode())}
    return Write("/v3/kv/deleterange", body, lambda content: content.without_key(key))


def grant(lease: int) -> Write:
    body = {"ID": lease, "TTL": LEASE_SECONDS}
    return Write("/v3/lease/grant", body, lambda old: replace(old, leases=old.leases | {lease}))


def add_user(name: str) -> Write:
    body = {"name": name, "options": {"no_password": True}}
    return Write("/v3/auth/user/add", body, lambda old: replace(old, users=old.users | {name}))


def read(endpoint: Endpoint) -> Reading:
    """Reads the whole store. Nothing may write meanwhile, because that takes three requests."""
    everything = _encode(b"\0")
    found = endpoint.post("/v3/kv/range", {"key": everything, "range_end": everything})
    leases = endpoint.post("/v3/lease/leases", {}).get("leases", [])
    users = endpoint.post("/v3/auth/user/list", {}).get("users", [])

    keys = {}
    for pair in found.get("kvs", []):
        checksum = zlib.crc32(base64.b64decode(pair.get("value", "")))
        keys[base64.b64decode(pair["key"]).decode()] = Value(checksum, int(pair.get("lease", 0)))

    content = Content(keys, frozenset(int(lease["ID"]) for lease in leases), frozenset(users))
    return Reading(content, int(found["header"]["revision"]))


def _encode(data: bytes) -> str:
    return base64.b64encode(data).decode()
