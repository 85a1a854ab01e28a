"""The requests that clients make, in the terms of etcd's JSON gateway."""

import base64
import zlib
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from .ledger import Content, Header, Value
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
    header: Header


def put(key: str, data: bytes, lease: int = 0) -> Write:
    body = {"key": _encode(key.encode()), "value": _encode(data), "lease": lease}
    value = Value(zlib.crc32(data), lease)
    return Write("/v3/kv/put", body, lambda content: content.with_key(key, value))


def put_all(pairs: Mapping[str, bytes]) -> Write:
    """One transaction, which takes at most 128 keys."""
    puts = [put(key, data) for key, data in pairs.items()]
    body = {"success": [{"request_put": each.body} for each in puts]}

    def effect(content: Content) -> Content:
        for each in puts:
            content = each.effect(content)
        return content

    return Write("/v3/kv/txn", body, effect)


def delete_prefix(prefix: str) -> Write:
    end = prefix[:-1] + chr(ord(prefix[-1]) + 1)
    body = {"key": _encode(prefix.encode()), "range_end": _encode(end.encode())}
    return Write("/v3/kv/deleterange", body, lambda old: old.with_prefix_of(Content(), prefix))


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
    found = _range_of_all(endpoint, revision=0)
    leases = endpoint.post("/v3/lease/leases", {}).get("leases", [])
    users = endpoint.post("/v3/auth/user/list", {}).get("users", [])

    content = Content(_keys(found), frozenset(int(it["ID"]) for it in leases), frozenset(users))
    numbers = (int(found["header"][name]) for name in ("cluster_id", "revision", "raft_term"))
    return Reading(content, Header(*numbers))


def keys_at(endpoint: Endpoint, revision: int) -> dict[str, Value]:
    """All keys at an earlier revision, or with 0 at the present one."""
    return _keys(_range_of_all(endpoint, revision))


def _range_of_all(endpoint: Endpoint, revision: int) -> dict[str, Any]:
    everything = _encode(b"\0")
    body = {"key": everything, "range_end": everything, "revision": revision}
    return endpoint.post("/v3/kv/range", body)


def _keys(found: dict[str, Any]) -> dict[str, Value]:
    keys = {}
    for pair in found.get("kvs", []):
        checksum = zlib.crc32(base64.b64decode(pair.get("value", "")))
        keys[base64.b64decode(pair["key"]).decode()] = Value(checksum, int(pair.get("lease", 0)))
    return keys


def _encode(data: bytes) -> str:
    return base64.b64encode(data).decode()
