"""The operator begins a timeline on purpose: rollback, restore and repair."""

from collections.abc import Sequence
from dataclasses import replace

from .. import backups, clients, commands, recovery, rollbacks
from ..failure import Invariant, ViolationError, checking
from ..ledger import Content
from ..processes import Process
from ..site import Site
from ..stage import Stage
from .action import Action, only_if

# As many commands run to their end as are killed.
ENDINGS = [""] * len(commands.INTERRUPTIONS) + commands.INTERRUPTIONS


def roll_back(site: Site, store: str, ending: Sequence[str] = ()) -> None:
    """Takes a write back. `killed TIME` kills the command and all nodes, and `undone` undoes it."""
    assert site.archive
    ledger = site.ledgers[store]

    # A put comes first, because a lease without one is not told apart by a revision.
    clients.verify(site, store)
    clients.touch(site, store)
    backups.catch_up(site)
    target, revision = ledger.content, ledger.revision
    clients.touch(site, store)
    backups.catch_up(site)

    words = [*rollbacks.command(site, store), "--revision", str(revision), "--yes"]
    left, left_revision = ledger.content, ledger.revision
    ledger.doubt(replace(target, users=ledger.content.users))

    if "killed" in ending:
        process = commands.spawn(site, words)
        commands.let_run(process, ending[1])
        site.kill()
        process.kill()
        recovery.serve(site)
    else:
        process = commands.require(backups.run_on_backup(site, site.archive, store, words))
        ledger.agree_to(frozenset([ledger.newest]))

    if "undone" in ending:
        with checking(Invariant.ROLLBACK, "the rollback is undone"):
            _undo(site, store, process, left, left_revision)

    clients.write(site, store)
    backups.catch_up(site)


def rollback(stage: Stage, words: list[str]) -> None:
    store, *ending = words
    roll_back(stage.serving(), store, ending)


def rollback_choices(stage: Stage) -> list[str]:
    site = stage.original
    endings = [""] if stage.is_on_old_release else [*ENDINGS, "undone", "undone", "undone"]
    choices = [f"{store} {ending}".strip() for store in site.ledgers for ending in endings]
    return only_if(site.archive and site.archive.is_mounted, *choices)


def restore(stage: Stage, words: list[str]) -> None:
    """Gives the backend up, and restores the newest backup by the manual."""
    site = stage.original
    archive = site.archive
    assert archive
    stage.discard_rival()

    backups.clear_directories(site)
    site.journal_flag = site.database
    if site.database:
        stage.bench.postgres.replace(site.database, stage.bench.new_database())
    if site.is_service:
        site.empty_directory(site.nodes[0])

    command = backups.restore_command(site, archive)
    killing = words if "killed" in words else []
    is_done = _interrupt(site, command, killing)
    if not is_done:
        process = backups.run_on_backup(site, archive, backups.root_store(site), command)
        # A command that was killed at its very end has left a store, which this one refuses.
        if not killing:
            commands.require(process)

    site.was_restored = True
    site.unanswered.clear()
    for store, ledger in site.ledgers.items():
        ledger.agree_to(ledger.since(archive.marks[store].version))
    stage.start()

    if "previewed" in words:
        backups.await_own_hosts(site)
        for account in site.accounts:
            _preview_account(site, account)
    if site.is_service:
        backups.restore_accounts(site, archive)
    _begin_timeline(site)


def restore_choices(stage: Stage) -> list[str]:
    site = stage.original
    previewed = only_if(site.is_service, "previewed", "previewed", "previewed")
    return only_if(site.is_backed_up and not site.disaster, *ENDINGS, *previewed)


def repair(stage: Stage, words: list[str]) -> None:
    """Keeps the side of a database that has lost nothing, as the manual advises when in doubt."""
    site = stage.original
    site.stop()
    site.journal_flag = site.database

    command = ["repair", "--keep=database", *site.arguments(site.nodes[0], site.flags)]
    if not _interrupt(site, command, words):
        commands.require(commands.run(site, command))

    stage.start()
    _begin_timeline(site)


def repair_choices(stage: Stage) -> list[str]:
    site = stage.original
    is_archive_away = site.archive and not site.archive.is_mounted
    is_possible = site.database and not (site.is_service or site.disaster or is_archive_away)
    return only_if(is_possible, *ENDINGS)


def _undo(site: Site, store: str, done: Process, left: Content, left_revision: int) -> None:
    """Pastes the command that the rollback `done` has printed, which must bring `left` back."""
    assert site.archive
    clients.verify(site, store)
    undo = rollbacks.printed(site, done, rollbacks.TO_UNDO)

    # In a forked archive, the timeline that this one has replaced may be a rival's.
    if not site.archive.may_be_forked:
        rollbacks.await_status(site, store, undo, left_revision)

    rollbacks.paste(site, store, undo)
    rollbacks.expect(site, store, left)


def _preview_account(site: Site, account: str) -> None:
    """The account has lost its journal, and must still lack it after a dry run."""
    assert site.archive
    words = ["account", "restore", account, "--dry-run"]
    process = commands.require(backups.run_on_backup(site, site.archive, account, words))

    if f"{account} would be restored" not in process.output():
        raise ViolationError(Invariant.WORKS, f"a dry run has no plan: {process.last_words()}")
    if not clients.is_refused(site, account):
        raise ViolationError(Invariant.HARMLESS, f"{account} serves after a dry run of its restore")


def _interrupt(site: Site, command: Sequence[str], ending: list[str]) -> bool:
    """Runs and kills the command if the step says so. Returns True if it had succeeded by then."""
    if not ending:
        return False

    process = commands.spawn(site, command)
    commands.let_run(process, ending[1])
    process.kill()
    return process.code == 0


def _begin_timeline(site: Site) -> None:
    site.generation += 1
    for store in site.ledgers:
        clients.write(site, store)
    if site.archive:
        backups.catch_up(site)


ACTIONS = [
    Action("rollback", rollback, rollback_choices, 2.5, is_safe_on_old_release=True),
    Action("restore", restore, restore_choices, 2),
    Action("repair", repair, repair_choices, 1.5),
]
