"""The clients of a site. Every answer that they get goes through the store's ledger."""

import json
import os
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from typing import Any

from . import gateway
from .failure import Invariant, ViolationError, checking
from .ledger import Value
from .site import Node, Site
from .web import UnansweredError

PAUSE_OF_TRAFFIC = 0.01


class AccountFailedError(ViolationError):
    """The service refuses to serve an account. After a disaster, `reason` names the remedy."""

    def __init__(self, account: str, reason: str) -> None:
        super().__init__(Invariant.WORKS, f"the account {account} has failed: {reason}")
        self.account = account
        self.reason = reason


def verify(site: Site, store: str) -> None:
    """Reads the whole store from every running node."""
    ledger = site.ledgers[store]

    # A write without an answer could land after any read. Once it has been repeated, it no longer
    # matters whether it does.
    if request := site.unanswered.pop(store, None):
        send(site, store, request)

    for node in site.running:
        reading = _read(site, node, store)
        if node.program is not site.bench.tools.program:
            ledger.excuse(reading.header)

        try:
            ledger.check_header(reading.header)
            ledger.observe(reading.content, reading.header.revision)
        except ViolationError as error:
            detail = f"{node.name} of the {site.label}: {error.detail}"
            raise ViolationError(error.invariant, detail) from error

        if not site.is_service:
            node.has_read = ledger.newest


def verify_all(site: Site) -> None:
    for store in site.ledgers:
        verify(site, store)


def is_refused(site: Site, account: str) -> bool:
    """Loads the account, and verifies it if it serves."""
    try:
        verify(site, account)
    except AccountFailedError:
        return True
    return False


@contextmanager
def unchanged(site: Site, what: str) -> Iterator[None]:
    """Every store of the running site must have the same content and revision after the block."""
    verify_all(site)
    revisions = {store: ledger.revision for store, ledger in site.ledgers.items()}
    yield

    with checking(Invariant.HARMLESS, f"after {what}"):
        verify_all(site)
    for store, ledger in site.ledgers.items():
        if ledger.revision != revisions[store]:
            detail = f"{what} takes {store} from revision {revisions[store]} to {ledger.revision}"
            raise ViolationError(Invariant.HARMLESS, detail)


def keys_at(site: Site, store: str, revision: int) -> dict[str, Value]:
    """Reads past the ledger, at an earlier revision or with 0 at the present one."""
    for _ in site.bench.patience.attempts(f"{store} serves revision {revision}"):
        try:
            return gateway.keys_at(site.endpoint(site.running[0], store), revision)
        except UnansweredError as error:
            if "compacted" in str(error):
                detail = f"{store} has compacted revision {revision}"
                raise ViolationError(Invariant.WORKS, detail) from error
            _look_for_cause(site, store, error)
    raise AssertionError("attempts end only by an error")


def write(site: Site, store: str) -> None:
    """Deletes a key, adds a user and a lease, and writes new keys."""
    verify(site, store)
    ledger = site.ledgers[store]
    number = ledger.newest + 1

    # An account with a lease is never unloaded, so only the first store gets any.
    lease = number if store == next(iter(site.ledgers)) else 0
    if lease:
        send(site, store, gateway.grant(lease))

        # A recovery may end a lease that has no key, or whose key is named as a lock's is.
        send(site, store, gateway.put(f"leased-{number}", os.urandom(20), lease))
    send(site, store, gateway.add_user(f"{site.label}-{number}"))

    unleased = [key for key, value in ledger.content.keys.items() if not value.lease]
    if len(unleased) > 3:
        send(site, store, gateway.delete(min(unleased)))
    send(site, store, gateway.put(f"{site.label}/{number}", os.urandom(20)))

    # Users and leases take no revision. After a put, one revision stands for all of the above.
    touch(site, store)


def touch(site: Site, store: str) -> None:
    """Overwrites one key. The store must have been verified since it was last in doubt."""
    send(site, store, gateway.put("touched", os.urandom(20)))


def send(site: Site, store: str, request: gateway.Write) -> None:
    """Repeats the request until it is acknowledged."""
    ledger = site.ledgers[store]
    content = request.effect(ledger.content)
    node = site.running[ledger.newest % len(site.running)]

    for _ in site.bench.patience.attempts(f"{node.name} acknowledges {request.path} in {store}"):
        try:
            answer = site.endpoint(node, store).post(request.path, request.body)
        except UnansweredError as error:
            if "already exists" in str(error):
                # An earlier attempt has made this user or lease.
                ledger.acknowledge(content, ledger.revision)
                return
            _look_for_cause(site, store, error)
        else:
            ledger.acknowledge(content, int(answer["header"]["revision"]))
            return


def compact(site: Site, store: str) -> None:
    request = {"revision": site.ledgers[store].revision}
    with suppress(UnansweredError):
        site.endpoint(site.running[0], store).post("/v3/kv/compaction", request)


def await_leader(site: Site) -> None:
    """Waits until one of the running members leads, if any run. The store has then settled."""
    if site.is_service or not site.running:
        return

    for _ in site.bench.patience.attempts("a running member leads"):
        site.require_alive()
        for node in site.running:
            with suppress(UnansweredError):
                status = site.pages(node).post("/v3/maintenance/status", {})
                if status.get("leader") == status["header"]["member_id"]:
                    return


def describe_account(site: Site, account: str) -> dict[str, Any]:
    """What the admin API says of the account, or nothing if it does not answer."""
    try:
        text = site.pages(site.running[0]).get(f"/v1/accounts/{account}")
    except UnansweredError:
        return {}
    description: dict[str, Any] = json.loads(text)
    return description


@contextmanager
def traffic(site: Site) -> Iterator[None]:
    """On a busy site, a client writes during the block, until its first request fails.

    The block must leave the ledgers alone.
    """
    if not site.is_busy or not site.running:
        yield
        return

    store, ledger = next(iter(site.ledgers.items()))
    verify(site, store)
    endpoint = site.endpoint(site.running[-1], store)

    def put_next() -> bool:
        request = gateway.put(f"traffic/{ledger.newest % 3}", os.urandom(200))
        content = request.effect(ledger.content)
        try:
            answer = endpoint.post(request.path, request.body)
        except UnansweredError:
            ledger.doubt(content)
            site.unanswered[store] = request
            return False
        ledger.acknowledge(content, int(answer["header"]["revision"]))
        return True

    with _repeating(put_next):
        yield


@contextmanager
def readers(site: Site) -> Iterator[None]:
    """On a busy site, a client reads during the block from whichever member answers."""
    if not site.is_busy or site.is_service:
        yield
        return

    def read_each() -> bool:
        for node in site.running:
            with suppress(UnansweredError):
                site.pages(node).post("/v3/kv/range", {"key": "AA=="})
        return True

    with _repeating(read_each):
        yield


@contextmanager
def _repeating(request: Callable[[], bool]) -> Iterator[None]:
    """Makes the request once, and then in the background for as long as it returns True."""
    ended = threading.Event()
    goes_on = request()

    def repeat() -> None:
        while goes_on and not ended.wait(PAUSE_OF_TRAFFIC) and request():
            pass

    with ThreadPoolExecutor(1) as pool:
        background = pool.submit(repeat)
        try:
            yield
        finally:
            ended.set()
        background.result()


def _read(site: Site, node: Node, store: str) -> gateway.Reading:
    for _ in site.bench.patience.attempts(f"{node.name} of the {site.label} serves {store}"):
        try:
            return gateway.read(site.endpoint(node, store))
        except UnansweredError as error:
            _look_for_cause(site, store, error)
    raise AssertionError("attempts end only by an error")


def _look_for_cause(site: Site, store: str, error: UnansweredError) -> None:
    """Raises a `ViolationError` if asking again cannot help."""
    site.bench.processes.note(f"  no answer from {store}: {error}")
    site.require_alive()
    if not site.is_service:
        return

    description = describe_account(site, store)
    if description.get("state") == "failed":
        reasons = [member["failure"] or "" for member in description["members"].values()]
        raise AccountFailedError(store, " ".join(reasons))
