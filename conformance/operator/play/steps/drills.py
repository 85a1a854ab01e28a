"""`meridian drill` recovers the archive of a store or a whole service, and harms nothing."""

from pathlib import Path
from typing import Any

from .. import backups, clients, commands, recovery, storage
from ..failure import Invariant, ViolationError, checking
from ..script import Kind
from ..site import STORE, Site
from ..stage import Stage
from .action import Action, only_if


def run_drill(stage: Stage, words: list[str]) -> None:
    """`run drill [stopped] [kept]`. Only beside a stopped site can every byte be compared."""
    site = stage.serving()
    archive = site.archive
    assert archive
    clients.verify_all(site)
    backups.catch_up(site)

    folder = stage.bench.new_path("drilled") if "kept" in words else None
    command = ["drill", archive.url, *site.key_flag, "-w", "json"]
    command += ["--data-dir", str(folder)] if folder else []

    if "stopped" in words:
        stage.discard_rival()
        site.stop()
        harmless = storage.untouched("a drill", [site])
    else:
        harmless = clients.unchanged(site, "a drill")
    with harmless:
        process = backups.run_on_backup(site, archive, backups.root_store(site), command)

    # The command has no flag for the timeline of an account.
    asks_for_timeline = process.code != 0 and "--timeline" in process.output()
    if site.is_service and archive.may_be_forked and asks_for_timeline:
        return

    with checking(Invariant.ARCHIVE, "meridian drill"):
        answer = commands.document_of(commands.require(process))
        reports = {it["name"]: it for it in answer.get("accounts", [])} or {STORE: answer}
        if reports.keys() != site.ledgers.keys():
            raise ViolationError(Invariant.ARCHIVE, f"it recovers {sorted(reports)}")

        for store, report in reports.items():
            _check_report(site, store, report)
            if folder:
                _look_at(site, store, folder / store if site.is_service else folder, report)


def choices(stage: Stage) -> list[str]:
    site = stage.original
    is_possible = site.is_backed_up and not site.disaster and not stage.is_on_old_release
    return only_if(is_possible, "", "kept", "kept", "stopped", "stopped kept")


def _check_report(site: Site, store: str, report: dict[str, Any]) -> None:
    """The archive has caught up, so the drill must have found the store's last state."""
    ledger = site.ledgers[store]
    found = report.get("revision"), report.get("keys")
    wanted = ledger.revision, len(ledger.content.keys)
    if found != wanted:
        detail = f"the revision and the number of keys of {store} are {found}, not {wanted}"
        raise ViolationError(Invariant.ARCHIVE, detail)


def _look_at(site: Site, store: str, directory: Path, report: dict[str, Any]) -> None:
    """Serves a kept result, which is a single server's directory even for an account."""
    original = site.ledgers[store]
    result = Site(site.bench, "drilled", Kind.SERVER, site.program, None, None, None, site.keys)
    ledger = result.ledgers[STORE] = original.for_copy(original.held)
    result.add_node("default").directory = directory

    recovery.serve(result)
    result.kill()

    if ledger.cluster_id == original.cluster_id:
        raise ViolationError(Invariant.COPY, f"the result has the cluster id of {store}")
    served = f"{ledger.cluster_id:016x}", ledger.revision
    reported = report["cluster_id"], report["revision"]
    if served != reported:
        detail = f"the result has the cluster id and revision {served}, not {reported}"
        raise ViolationError(Invariant.ARCHIVE, detail)


ACTIONS = [Action("run drill", run_drill, choices, 2.5)]
