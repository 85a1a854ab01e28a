"""A service gets a named backend for a while: to move an account there, or to meet a disaster."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from .. import backups, clients, commands, copies
from ..bench import copy_folder
from ..failure import Invariant, ViolationError, checking
from ..ledger import Ledger
from ..opening import issue_credentials
from ..site import Preference, Site
from ..stage import Stage
from . import disasters
from .action import Action, only_if


@dataclass(frozen=True)
class Backend:
    name: str
    database: str


def visit_backend(stage: Stage, words: list[str]) -> None:
    """`visit backend ACCOUNT [killed TIME]` adds a backend, uses it, and retires it."""
    site, name = stage.original, words[0]
    with _named_backend(stage) as backend:
        for target in (backend.name, "default"):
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
                detail = f"a request has failed in the move to {target}"
                raise ViolationError(Invariant.WORKS, detail)


def visit_choices(stage: Stage) -> list[str]:
    site = stage.original
    if not stage.is_calm_service or not site.database:
        return []
    ways = [*[""] * 3, *commands.INTERRUPTIONS]
    return [f"{name} {way}".strip() for name in site.accounts for way in ways]


def meet_disaster(stage: Stage, words: list[str]) -> None:
    """`with backend EVENT` has a new account live through that event in a named backend."""
    site = stage.original
    stage.discard_copy()
    with _named_backend(stage) as backend:
        account = f"annex{stage.bench.new_number()}"
        _run(site, "account", "create", account, "--backend", backend.name)
        site.accounts[account] = issue_credentials(site, account)
        site.ledgers[account] = Ledger(account)
        _write(site, account)

        match words:
            case ["rehearse"]:
                _rehearse(stage, account)
            case ["lose", "catalogue"]:
                _lose_catalogue(stage, account)
            case ["lose", "it"]:
                _lose_backend(stage, backend, account)
            case _:
                _put_backend_back(stage, backend, account)
        _write(site, account)
        clients.verify_all(site)

        _run(site, "account", "delete", account, "--erase", "--yes")
        del site.accounts[account], site.ledgers[account]
        if site.archive:
            del site.archive.marks[account]


def disaster_choices(stage: Stage) -> list[str]:
    losses = only_if(stage.original.is_backed_up, "lose catalogue", "lose it", "put it back")
    return only_if(stage.is_calm_service, "rehearse", *losses)


def _rehearse(stage: Stage, account: str) -> None:
    """The copy gets the original's --backends. On files, it also has the same name and path."""
    site = stage.original
    (first, *_), saved = site.nodes, copies.take_snapshot(site)
    database = stage.bench.new_database(saved.dump) if saved.dump else None

    copy = copies.site_beside(site, "copy", first.name, database, saved.held)
    copy.backends, copy.archive = site.backends, saved.archive
    (node,) = copy.nodes
    copy_folder(saved.directories[first.name], node.directory)
    node.mount_point = first.directory

    refusal = copy.start(node)
    copy.kill()
    if not refusal or "needs databases of its own" not in refusal:
        raise ViolationError(Invariant.COPY, f"it is not refused the backend of {account}")


def _lose_catalogue(stage: Stage, account: str) -> None:
    """The recovered service has the same address, and must get its backend back unasked."""
    site = stage.original
    held = site.ledgers[account].held
    if site.database:
        disasters.lose_database(stage, [])
    else:
        disasters.lose_directory(stage, ["all"])

    site.ledgers[account].held = held
    stage.start()


def _lose_backend(stage: Stage, backend: Backend, account: str) -> None:
    site = stage.original
    site.kill()
    stage.bench.postgres.replace(backend.database, stage.bench.new_database())
    stage.start()

    with checking(Invariant.REMEDY, "a lost backend is replaced as the manual says"):
        _run(site, "host", "backends", "--adopt", backend.name)
        _run(site, "account", "restore", "--all", "--backend", backend.name)
        clients.verify(site, account)


def _put_backend_back(stage: Stage, backend: Backend, account: str) -> None:
    site, ledger = stage.original, stage.original.ledgers[account]
    dump, held = stage.bench.new_path("dump"), ledger.held
    stage.bench.postgres.dump(backend.database, dump)
    _write(site, account)

    site.kill()
    stage.bench.postgres.replace(backend.database, stage.bench.new_database(dump))
    ledger.held = held
    site.disaster = Preference.NEWEST
    stage.start()


@contextmanager
def _named_backend(stage: Stage) -> Iterator[Backend]:
    site = stage.original
    backend = Backend(f"extra{stage.bench.new_number()}", stage.bench.new_database())
    file = stage.bench.new_path("backends")
    journal = stage.bench.postgres.url(backend.database)
    file.write_text(json.dumps({backend.name: {"journal": journal}}))

    _restart_with_backends(stage, file)
    yield backend
    _restart_with_backends(stage, None)

    site.generation += 1
    # The model does not follow the catalogue, so no recovery may find it in mid-step.
    if site.archive:
        backups.catch_up(site)


def _restart_with_backends(stage: Stage, file: Path | None) -> None:
    stage.start()
    stage.original.stop()
    stage.original.backends = file
    stage.start()
    clients.verify_all(stage.original)


def _await_arrival(site: Site, name: str, backend: str) -> None:
    for _ in site.bench.patience.attempts(f"{name} is in the backend {backend}, and in no other"):
        has_arrived = commands.document(site, ["account", "show", name])["backend"] == backend
        listed = commands.document(site, ["host", "backends"])["backends"]
        if has_arrived and not any(it["leftovers"] for it in listed):
            return
        # A move waits for an archive that was lost.
        if site.archive:
            backups.look_after(site, site.archive)


def _write(site: Site, account: str) -> None:
    clients.write(site, account)
    if site.archive:
        backups.catch_up(site)


def _run(site: Site, *words: str) -> None:
    commands.require(commands.run(site, words))


ACTIONS = [
    Action("visit backend", visit_backend, visit_choices, 3),
    Action("with backend", meet_disaster, disaster_choices, 3),
]
