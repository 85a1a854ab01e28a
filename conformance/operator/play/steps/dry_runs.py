"""The operator asks what a command would do. Nothing may come of that."""

import time
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from .. import backups, clients, commands, copies, rollbacks, storage
from ..failure import Invariant, ViolationError
from ..processes import Process
from ..script import Trait
from ..site import STORE, Site
from ..stage import Stage
from .action import Action, only_if

# How long the state lasts that an age is aimed at. A command that is slower may also hit the next.
SECONDS_OF_THE_STATE = 2
# Entries have their time in whole milliseconds.
SECONDS_OF_ROUNDING = 0.02


def restore(stage: Stage, words: list[str]) -> None:
    """`dry-run restore [replace]` aims at an empty backend, or at the site's own database."""
    site = _stopped(stage)
    archive = site.archive
    assert archive

    if words:
        sites = [site]
        command = [*backups.restore_command(site, archive), "--replace", "--archive", archive.url]
    else:
        database = stage.bench.new_database() if site.database else None
        empty = copies.site_beside(site, "empty", site.nodes[0].name, database, {})
        sites = [site, empty]
        command = backups.restore_command(empty, archive)

    directory = Path(command[command.index("--data-dir") + 1])
    with storage.untouched("a dry run of restore", sites, also=[directory]):
        root = backups.root_store(site)
        commands.require(backups.run_on_backup(site, archive, root, [*command, "--dry-run"]))


def restore_choices(stage: Stage) -> list[str]:
    site = stage.original
    return only_if(_has_backup(stage), "", *only_if(site.database, "replace"))


def repair(stage: Stage, words: list[str]) -> None:
    """`dry-run repair NODE SIDE`, also between a disaster and its remedy."""
    site = _stopped(stage)
    name, side = words
    (node,) = site.choose(name)
    flags = site.arguments(node, replace(site.flags, journal=site.database))

    with storage.untouched("a dry run of repair", [site]):
        process = commands.run(site, ["repair", f"--keep={side}", "--dry-run", *flags])

    # After a disaster, the database may have nothing to go on from.
    if side == "member" or not site.disaster:
        commands.require(process)


def repair_choices(stage: Stage) -> list[str]:
    site = stage.original
    is_archive_away = site.archive and not site.archive.is_mounted
    if not site.database or site.is_service or is_archive_away or stage.is_on_old_release:
        return []

    databases = [f"{node.name} database" for node in site.nodes if site.ledgers[STORE].held]
    return databases + [f"{node.name} member" for node in site.nodes if node.has_saved_state]


def revert(stage: Stage, _: list[str]) -> None:
    site = _stopped(stage)
    command = ["revert", str(site.nodes[0].directory), "--dry-run", *site.key_flag]

    # Whoever opens the journal of a killed server first settles its last write, as a start does.
    commands.run(site, command)

    with storage.untouched("a dry run of revert", [site]):
        process = commands.run(site, command)

    # After a move or a recovery, the directory may no longer be the converted one.
    if site.generation == 0:
        commands.require(process)


def revert_choices(stage: Stage) -> list[str]:
    is_converted = Trait.CONVERTED in stage.world.traits
    return only_if(is_converted and not stage.original.disaster and not stage.is_on_old_release)


def account(stage: Stage, words: list[str]) -> None:
    """`dry-run account restore|branch ACCOUNT`, for one that has lost nothing."""
    site = stage.serving()
    assert site.archive
    verb, name = words
    command = ["account", verb, name, *(["branched"] if verb == "branch" else []), "--dry-run"]
    backups.catch_up(site)

    with clients.unchanged(site, f"a dry run of account {verb}"):
        commands.require(backups.run_on_backup(site, site.archive, name, command))

    listed = {it["name"] for it in commands.document(site, ["account", "list"])["accounts"]}
    if listed != site.accounts.keys():
        raise ViolationError(Invariant.HARMLESS, f"a dry run leaves the accounts {sorted(listed)}")


def account_choices(stage: Stage) -> list[str]:
    names = stage.original.accounts
    lines = [f"{verb} {name}" for verb in ("restore", "branch") for name in names]
    return only_if(lines and _has_backup(stage), *lines)


def rollback_by_age(stage: Stage, words: list[str]) -> None:
    """`dry-run rollback STORE` names a state by its age, and the preview must find that one."""
    site = stage.serving()
    (store,) = words
    ledger = site.ledgers[store]
    assert site.archive

    clients.verify(site, store)
    clients.touch(site, store)
    backups.catch_up(site)

    clients.touch(site, store)
    time.sleep(SECONDS_OF_ROUNDING)
    wanted, moment = ledger.revision, time.time()
    time.sleep(SECONDS_OF_THE_STATE + SECONDS_OF_ROUNDING)
    clients.touch(site, store)
    backups.catch_up(site)

    # The command reads its clock at some time while it runs, which delays the moment by as much.
    delay = 0.0

    def preview(more: Sequence[str]) -> Process:
        nonlocal delay
        began = time.time()
        age = ["--to", f"{began - moment:.3f}s ago", "--dry-run", "-w", "json"]
        process = commands.run(site, [*rollbacks.command(site, store), *age, *more])
        delay = time.time() - began
        return process

    with clients.unchanged(site, "a dry run of rollback"):
        process = commands.require(backups.naming_timeline(site, site.archive, store, preview))

    found = commands.document_of(process)["to"]["revision"]
    latest = wanted if delay < SECONDS_OF_THE_STATE else ledger.revision
    if not wanted <= found <= latest:
        detail = f"the age of revision {wanted} of {store} leads to revision {found}"
        raise ViolationError(Invariant.ROLLBACK, detail)


def rollback_choices(stage: Stage) -> list[str]:
    return only_if(_has_backup(stage), *stage.original.ledgers)


def _has_backup(stage: Stage) -> bool:
    site = stage.original
    return site.is_backed_up and not site.disaster and not stage.is_on_old_release


def _stopped(stage: Stage) -> Site:
    """The original, once nothing writes to its storage any more."""
    stage.discard_rival()
    stage.original.stop()
    return stage.original


ACTIONS = [
    Action("dry-run restore", restore, restore_choices, 1),
    Action("dry-run repair", repair, repair_choices, 1),
    Action("dry-run revert", revert, revert_choices, 2),
    Action("dry-run account", account, account_choices, 1),
    Action("dry-run rollback", rollback_by_age, rollback_choices, 0.7),
]
