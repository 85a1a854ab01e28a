"""Brings a site to serve, through whatever refusals it has a reason for."""

from . import backups, clients, remedies
from .failure import Invariant, ViolationError
from .remedies import Refusal
from .site import STORE, Node, Site

# One remedy can lead to another refusal, as when a repaired store is still behind its archive.
MOST_REMEDIES = 4


def serve(site: Site, nodes: list[Node] | None = None) -> None:
    """Starts these nodes, or all, and checks what they serve.

    Accounts are left unloaded, unless there has been a disaster.
    """
    if site.disaster:
        _recover(site, nodes or site.nodes)
        return

    start_nodes(site, nodes or site.nodes)
    if not site.is_service:
        clients.verify_all(site)


def _recover(site: Site, nodes: list[Node]) -> None:
    if not site.is_succeeded:
        site.unanswered.clear()
        for store, ledger in site.ledgers.items():
            ledger.face_disaster(_evidence(site, store))

    with clients.readers(site):
        start_nodes(site, nodes)
    for store in site.ledgers:
        _revive(site, store)
    site.disaster = None
    site.is_succeeded = False
    site.overtaken_account = None

    # A store that has gone back gives a revision out again only when it is written to.
    for store in site.ledgers:
        clients.touch(site, store)

    if site.archive:
        # The store may have begun a timeline, in which the marks must lie.
        site.archive.may_be_forked = True
        backups.catch_up(site)


def _evidence(site: Site, store: str) -> int | None:
    """The newest version that a start is sure to find a trace of outside the backend."""
    versions = []
    if site.archive and (mark := site.archive.marks.get(store)):
        versions.append(mark.version)

    # Any member may be the first to start, and one that knows of no loss goes on.
    if site.database and store == STORE:
        versions.append(min(node.remembers for node in site.nodes))
    return max(versions, default=None)


def start_nodes(site: Site, nodes: list[Node]) -> None:
    """Follows the refusals of the processes. It neither loads an account nor ends a disaster."""
    for remedies_left in range(MOST_REMEDIES, -1, -1):
        refusals = []
        for node in nodes:
            if not node.process and (message := site.start(node)):
                refusals.append(Refusal(backups.root_store(site), message, node))
        if not refusals:
            return

        # The manual says to take the member with the newest state.
        refusal = max(refusals, key=_knowledge)
        if not remedies_left:
            raise ViolationError(Invariant.REMEDY, f"the refusals do not end: {refusal.message}")

        clients.await_leader(site)
        remedies.follow(site, refusal)


def _knowledge(refusal: Refusal) -> tuple[bool, int]:
    assert refusal.node
    return refusal.node.has_saved_state, refusal.node.remembers


def _revive(site: Site, store: str) -> None:
    """Verifies the store. An account shows its refusal only now, when it is loaded."""
    followed = None
    for _ in site.bench.patience.attempts(f"{store} serves after its remedy"):
        try:
            clients.verify(site, store)
        except clients.AccountFailedError as failure:
            # A host reports a failure until it has tried to load the account again.
            if failure.reason != followed:
                remedies.follow(site, Refusal(store, failure.reason))
                followed = failure.reason
        else:
            return
