"""The operator takes the keys of one prefix back, while the rest of the store goes on."""

import os
from collections.abc import Sequence

from .. import backups, clients, commands, gateway, recovery, rollbacks
from ..failure import Invariant, ViolationError, checking
from ..ledger import Content
from ..processes import Process
from ..site import Site
from ..stage import Stage
from .action import Action, only_if

PREFIX = "part/"
# The keys just before and just after the prefix.
NEIGHBOURS = ["part", "part0"]
# More keys than the program writes at once, so that a kill can fall between its writes.
TRANSACTIONS_OF_A_CROWD = 3
KEYS_OF_A_TRANSACTION = 100

# The times count from the moment at which the command has said how to finish it.
KILLS = [f"killed {who} {time}" for who in ("command", "all") for time in ("0ms", "15ms", "100ms")]
WAYS = ["", "", "previewed", "previewed", "previewed", "previewed", *KILLS]


def roll_prefix_back(stage: Stage, words: list[str]) -> None:
    """`rollback prefix STORE [previewed|killed command TIME|killed all TIME] [undone]`"""
    site = stage.serving()
    store, *way = words
    ledger = site.ledgers[store]
    assert site.archive

    target, revision = _make_mistake(site, store, is_crowded="killed" in way)
    command = [*rollbacks.command(site, store), "--revision", str(revision), "--prefix", PREFIX]
    wanted = ledger.content.with_prefix_of(target, PREFIX)

    with checking(Invariant.ROLLBACK, "a prefix is rolled back"):
        if "previewed" in way:
            line = _preview(site, store, command)
            wanted = _write_after_preview(site, store, wanted)

        left, left_revision = ledger.content, ledger.revision
        if "previewed" in way:
            done = rollbacks.paste(site, store, line)
        elif "killed" in way:
            done = _interrupt_and_finish(site, store, [*command, "--yes"], way[1:3], wanted)
        else:
            done = backups.run_on_backup(site, site.archive, store, [*command, "--yes"])
            commands.require(done)

        _expect_ordinary_writes(site, store, wanted)
        if clients.keys_at(site, store, revision) != target.keys:
            raise ViolationError(Invariant.REVISIONS, f"revision {revision} has other keys now")

    if "undone" in way:
        with checking(Invariant.ROLLBACK, "the rollback of a prefix is undone"):
            undo = rollbacks.printed(site, done, rollbacks.TO_UNDO)
            if way == ["undone"]:
                rollbacks.await_status(site, store, undo, left_revision)
            rollbacks.paste(site, store, undo)
            _expect_ordinary_writes(site, store, left)

    # The archive must get past the states in between, which the ledger does not have.
    clients.send(site, store, gateway.delete_prefix(PREFIX))
    backups.catch_up(site)


def choices(stage: Stage) -> list[str]:
    site = stage.original
    ways = [f"{way} {undone}" for way in WAYS for undone in ("", "undone")]
    lines = [" ".join([store, *way.split()]) for store in site.ledgers for way in ways]
    return only_if(site.archive and site.archive.is_mounted and not stage.is_on_old_release, *lines)


def _make_mistake(site: Site, store: str, *, is_crowded: bool) -> tuple[Content, int]:
    """Changes keys in and beside the prefix. Returns the content and the revision before that."""
    ledger = site.ledgers[store]
    clients.verify(site, store)
    clients.touch(site, store)
    backups.catch_up(site)

    for batch in range(TRANSACTIONS_OF_A_CROWD if is_crowded else 0):
        names = [f"crowd/{batch}-{number}" for number in range(KEYS_OF_A_TRANSACTION)]
        _put(site, store, _in_prefix(*names))
    lease = max(ledger.content.leases, default=0)
    clients.send(site, store, gateway.put(f"{PREFIX}gone/leased", os.urandom(20), lease))
    _put(site, store, [*_in_prefix("same", "changed", "late", "gone/plain"), *NEIGHBOURS])
    before = ledger.content, ledger.revision

    clients.send(site, store, gateway.delete_prefix(f"{PREFIX}gone/"))
    if is_crowded:
        clients.send(site, store, gateway.delete_prefix(f"{PREFIX}crowd/"))
    _put(site, store, [*_in_prefix("changed", "late", "added"), *NEIGHBOURS])

    # This adds a user and a lease, which must stay too.
    clients.write(site, store)
    backups.catch_up(site)
    return before


def _preview(site: Site, store: str, command: Sequence[str]) -> str:
    """Returns the command that does what the preview shows."""
    assert site.archive
    with clients.unchanged(site, "the preview"):
        process = backups.run_on_backup(site, site.archive, store, [*command, "--dry-run"])
    return rollbacks.printed(site, commands.require(process), rollbacks.TO_DO)


def _write_after_preview(site: Site, store: str, wanted: Content) -> Content:
    """Writes a key that the preview takes back, and a new one. Returns `wanted` with both."""
    request = gateway.put_all({key: os.urandom(20) for key in _in_prefix("late", "new")})
    clients.send(site, store, request)
    backups.catch_up(site)
    return request.effect(wanted)


def _interrupt_and_finish(
    site: Site, store: str, command: Sequence[str], kill: Sequence[str], wanted: Content
) -> Process:
    """Kills the command, or `all` nodes too, and runs what it has said will finish it."""
    assert site.archive
    who, time = kill

    def begin(more: Sequence[str]) -> Process:
        process = commands.spawn(site, [*command, *more])
        for _ in site.bench.patience.attempts("the rollback begins or ends"):
            if process.code is not None or rollbacks.TO_FINISH in process.output():
                break
        return process

    process = backups.naming_timeline(site, site.archive, store, begin)
    line = rollbacks.printed(site, process, rollbacks.TO_FINISH)
    commands.let_run(process, time)
    if who == "all":
        site.kill()
    process.kill()

    # `serve` would ask the ledger, which does not have the states in between.
    recovery.start_nodes(site, site.nodes if who == "all" else [])
    _require_between(site, store, wanted)
    return rollbacks.paste(site, store, line)


def _require_between(site: Site, store: str, wanted: Content) -> None:
    """Each key must be as it was before the rollback, or as it will be after it."""
    before = site.ledgers[store].content.keys
    found = clients.keys_at(site, store, 0)
    site.bench.processes.note(f"  {len(found)} keys, from {len(before)} to {len(wanted.keys)}")

    for key in sorted(found.keys() | before.keys()):
        if found.get(key) not in (before.get(key), wanted.keys.get(key)):
            detail = f"after the interruption, {key} is in neither state"
            raise ViolationError(Invariant.ROLLBACK, detail)


def _expect_ordinary_writes(site: Site, store: str, wanted: Content) -> None:
    """The store must have `wanted`, at the cost of at most one revision for each changed key."""
    ledger = site.ledgers[store]
    changed = {key for key, _ in ledger.content.keys.items() ^ wanted.keys.items()}
    before = ledger.revision

    rollbacks.expect(site, store, wanted)
    if not before < ledger.revision <= before + len(changed):
        detail = f"{len(changed)} keys take {store} from revision {before} to {ledger.revision}"
        raise ViolationError(Invariant.ROLLBACK, detail)


def _in_prefix(*names: str) -> list[str]:
    return [PREFIX + name for name in names]


def _put(site: Site, store: str, keys: Sequence[str]) -> None:
    clients.send(site, store, gateway.put_all({key: os.urandom(20) for key in keys}))


ACTIONS = [Action("rollback prefix", roll_prefix_back, choices, 3)]
