"""The store changes its backend, or goes back to etcd."""

import json
from pathlib import Path

from .. import backups, clients, commands, etcd, recovery, remedies
from ..failure import Invariant, ViolationError, checking
from ..ledger import Ledger
from ..script import Kind, Trait
from ..site import STORE, Site
from ..stage import Stage
from .action import Action, only_if

# By how much the first of two moves is ahead. Every outcome is accepted, so any time will do.
CONTESTS = ["contested 0ms", "contested 40ms", "contested 1000ms"]


def move(stage: Stage, words: list[str]) -> None:
    """`move file|database [killed TIME|contested TIME]` leaves --journal as it was.

    An unmounted archive can hold a move up, so it is mounted again once the harm is done.
    """
    site = stage.original
    stage.start()
    target = stage.bench.new_database() if words[0] == "database" else None
    command = ["move", "--to", stage.bench.postgres.url(target) if target else "file"]

    match words[1:]:
        case ["killed", time]:
            with clients.traffic(site):
                process = commands.spawn(site, command)
                commands.let_run(process, time)
                site.kill()
                process.kill()
            _mount(site)
            stage.start()
        case ["contested", time]:
            _contest(stage, command, time)
        case _:
            with clients.traffic(site):
                _move_or_mend(site, command)

    clients.write(site, STORE)
    site.generation += 1
    if _database_in_use(site) == target:
        stage.sealed_database = site.database
        site.database = target
    elif len(words) == 1:
        raise ViolationError(Invariant.WORKS, "the move has succeeded, and status denies it")


def move_choices(stage: Stage) -> list[str]:
    site = stage.original
    if site.is_service or site.disaster:
        return []

    targets = ["database", *only_if(site.database and site.kind is Kind.SERVER, "file")]
    killed = [f"{target} {how}" for target in targets for how in commands.INTERRUPTIONS]
    contested = only_if(site.kind is Kind.SERVER, *(f"database {how}" for how in CONTESTS))

    if stage.is_on_old_release:
        return only_if(not site.archive or site.archive.is_mounted, *targets)
    return targets * len(commands.INTERRUPTIONS) + killed + contested


def move_service(stage: Stage, words: list[str]) -> None:
    """`move service [killed TIME]` ends as the manual does, with the new --journal on each host."""
    site = stage.original
    stage.start()
    target = stage.bench.new_database()
    command = ["move", "--admin", commands.admin(site), "--to", stage.bench.postgres.url(target)]

    if words:
        with clients.traffic(site):
            process = commands.spawn(site, command)
            commands.let_run(process, words[1])
            site.kill()
            process.kill()
        stage.start()

    clients.verify_all(site)
    with clients.traffic(site):
        commands.require(commands.run(site, command))
    if site.unanswered:
        raise ViolationError(Invariant.WORKS, "a request has failed in the move of the service")

    site.database = site.journal_flag = target
    site.generation += 1
    for store in site.ledgers:
        clients.write(site, store)


def move_service_choices(stage: Stage) -> list[str]:
    return only_if(stage.is_calm_service, *[""] * 3, *commands.INTERRUPTIONS)


def visit_backend(stage: Stage, words: list[str]) -> None:
    """`visit backend ACCOUNT [killed TIME]` adds a backend, uses it, and retires it."""
    site, name = stage.original, words[0]
    backend, database = f"extra{stage.bench.new_number()}", stage.bench.new_database()
    file = stage.bench.new_path("backends")
    file.write_text(json.dumps({backend: {"journal": stage.bench.postgres.url(database)}}))
    _restart_with_backends(stage, file)

    for target in (backend, "default"):
        with clients.traffic(site):
            commands.require(commands.run(site, ["account", "set", name, f"backend={target}"]))
            if "killed" in words:
                assert site.nodes[0].process
                commands.let_run(site.nodes[0].process, words[2])
                site.kill()
        stage.start()
        clients.verify_all(site)
        with clients.traffic(site):
            _await_arrival(site, name, target)
        if site.unanswered:
            raise ViolationError(Invariant.WORKS, f"a request has failed in the move to {target}")

    _restart_with_backends(stage, None)
    site.generation += 1
    # The model does not follow the catalogue, so no recovery may find it in mid-step.
    if site.archive:
        backups.catch_up(site)


def visit_choices(stage: Stage) -> list[str]:
    site = stage.original
    if not stage.is_calm_service or not site.database:
        return []
    ways = [*[""] * 3, *commands.INTERRUPTIONS]
    return [f"{name} {way}".strip() for name in site.accounts for way in ways]


def _await_arrival(site: Site, name: str, backend: str) -> None:
    for _ in site.bench.patience.attempts(f"{name} is in the backend {backend}, and in no other"):
        has_arrived = commands.document(site, ["account", "show", name])["backend"] == backend
        listed = commands.document(site, ["host", "backends"])["backends"]
        if has_arrived and not any(it["leftovers"] for it in listed):
            return


def _restart_with_backends(stage: Stage, file: Path | None) -> None:
    stage.start()
    stage.original.stop()
    stage.original.backends = file
    stage.start()
    clients.verify_all(stage.original)


def update_flag(stage: Stage, _: list[str]) -> None:
    stage.original.journal_flag = stage.original.database


def rename_database(stage: Stage, _: list[str]) -> None:
    """Drops the database that the store has left, and gives its name to the present one."""
    site = stage.original
    assert stage.sealed_database and site.database
    site.stop()

    stage.bench.postgres.replace(stage.sealed_database, site.database)
    site.database = site.journal_flag = stage.sealed_database
    site.generation += 1
    stage.sealed_database = None


def rename_choices(stage: Stage) -> list[str]:
    site = stage.original
    return only_if(stage.sealed_database and site.database and not site.disaster)


def revert(stage: Stage, _: list[str]) -> None:
    """Unless that is refused, etcd serves the directory for a while, and it is converted again."""
    site = stage.original
    stage.discard_rival()
    site.stop()

    directory = str(site.nodes[0].directory)
    if commands.run(site, ["revert", directory, *site.key_flag]).code != 0:
        return

    with checking(Invariant.ACKNOWLEDGED, "etcd after a revert"):
        etcd.start(site)
        etcd.write_and_stop(site)

    site.database = site.journal_flag = None
    site.generation += 1
    if site.archive:
        site.archive.forget()
        site.archive.may_be_forked = True
    stage.start()


def revert_choices(stage: Stage) -> list[str]:
    return only_if(Trait.CONVERTED in stage.world.traits and not stage.original.disaster)


def _move_or_mend(site: Site, command: list[str]) -> None:
    """A move is refused while the archive fails, and the refusal says how to mend that."""
    for _ in site.bench.patience.attempts("the move finds the archive in order"):
        process = commands.run(site, command)
        if process.code == 0 or "would get a gap" not in process.output():
            break
        remedies.tend_archive(site, remedies.Refusal(STORE, process.output()))
    commands.require(process)


def _contest(stage: Stage, command: list[str], head_start: str) -> None:
    """Another server moves to the same database. Each must keep its own data, whoever wins.

    The two have the same name, peer URL and token, as all servers with default flags do.
    """
    site = stage.original
    other = Site(stage.bench, "stranger", Kind.SERVER, site.program, None, None, None, site.keys)
    other.ledgers[STORE] = Ledger(STORE)
    other.add_node(site.nodes[0].name).advertised_peer_port = site.nodes[0].peer_port
    recovery.serve(other)

    # Its journal is the longer one, so that it could pass for a continuation of the original's.
    while other.ledgers[STORE].newest < site.ledgers[STORE].newest + 20:
        clients.write(other, STORE)

    first = commands.spawn(site, command)
    commands.let_run(first, head_start)
    commands.run(other, command)
    _mount(site)
    first.wait()

    with checking(Invariant.ACKNOWLEDGED, "after two moves into one database"):
        for each in (other, site):
            clients.write(each, STORE)
            each.kill()
            recovery.serve(each)
    other.kill()


def _mount(site: Site) -> None:
    if site.archive:
        site.archive.mount(site.bench)


def _database_in_use(site: Site) -> str | None:
    for _ in site.bench.patience.attempts("status names the journal"):
        journal = commands.document(site, ["status"]).get("journal") or {}
        if journal:
            break

    if journal["backend"] == "file":
        return None
    return str(journal["place"]).partition("?")[0].rpartition("/")[2]


def _if_flag_is_outdated(stage: Stage) -> list[str]:
    return only_if(stage.original.journal_flag != stage.original.database)


ACTIONS = [
    Action("move", move, move_choices, 4, is_safe_on_old_release=True),
    Action("move service", move_service, move_service_choices, 4),
    Action("visit backend", visit_backend, visit_choices, 3),
    Action("update flag", update_flag, _if_flag_is_outdated, 4),
    Action("rename database", rename_database, rename_choices, 2),
    Action("revert", revert, revert_choices, 4),
]
