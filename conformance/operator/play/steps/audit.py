"""Checks that the store could survive a disaster, and that doctor says so only if it is true.

The model knows when the backend and the archive must be whole, so `audit` demands that without
asking doctor. Where the model knows of a danger, `doctor` demands a warning.
"""

from .. import backups, clients, commands, copies, recovery
from ..failure import Invariant, ViolationError, checking
from ..site import Site
from ..stage import Stage
from .action import Action, only_if

# Doctor reports an archive only when it has been failing for this long.
SECONDS_OF_TOLERATED_LAG = 10


def audit(stage: Stage, _: list[str]) -> None:
    """Starts from the backend alone, and from the archive alone. Leaves the original killed."""
    stage.discard_copy()
    site = stage.serving()
    clients.verify_all(site)

    archive = None
    if site.archive:
        site.archive.mount(stage.bench)
        with checking(Invariant.ARCHIVE, "the archive catches up"):
            backups.catch_up(site)
        with site.frozen():
            archive = copies.copy_archive(site, site.archive)

    # Neither a peer nor an orderly stop can then make up for what is missing.
    site.kill()
    name = site.nodes[0].name

    if archive:
        with checking(Invariant.ARCHIVE, "a restore from a copy of the archive"):
            restored = copies.restore_beside(site, "restored", name, archive)
            copies.serve_restored(restored, archive, archive if site.is_service else None)
            clients.verify_all(restored)
            restored.kill()

    if site.database:
        with checking(Invariant.BACKEND, "a start with an empty disk on a dump"):
            database = stage.bench.new_database(copies.dump_database(site))
            fresh = copies.site_beside(site, "fresh", name, database, copies.held_now(site))
            recovery.serve(fresh)
            clients.verify_all(fresh)
            fresh.kill()


def add_member(stage: Stage) -> None:
    """A process with an empty directory joins the running store, and serves the same."""
    site = stage.original
    if not site.database:
        return

    if site.journal_flag != stage.sealed_database or not site.journal_flag:
        site.journal_flag = site.database
    cluster_ids = {store: ledger.cluster_id for store, ledger in site.ledgers.items()}
    with checking(Invariant.BACKEND, "a new member joins"):
        recovery.serve(site, [site.add_node("n1")])
        for store, ledger in site.ledgers.items():
            clients.write(site, store)
            clients.verify(site, store)
            if ledger.cluster_id != cluster_ids[store]:
                raise ViolationError(Invariant.BACKEND, f"it has another cluster id for {store}")


def doctor(stage: Stage, _: list[str]) -> None:
    site = stage.original
    expected = _dangers(site)
    clients.write(site, next(iter(site.ledgers)))

    with checking(Invariant.DOCTOR, "doctor is asked"):
        expectation = f"it finds {', '.join(sorted(expected))}"
        for _attempt in site.bench.patience.attempts(expectation, SECONDS_OF_TOLERATED_LAG):
            if expected <= commands.warnings(site):
                break


def check_files(stage: Stage, _: list[str]) -> None:
    """`meridian check` finds no damage. It need not examine a host, but must know one."""
    site = stage.original
    site.stop()

    process = commands.run(site, ["check", str(site.nodes[0].directory), *site.key_flag])
    if not site.is_service:
        commands.require(process)
    elif process.code == 1 or "no data directory of Meridian" in process.output():
        raise ViolationError(Invariant.WORKS, f"check says of a host: {process.last_words()}")


def _dangers(site: Site) -> set[str]:
    """The findings that doctor must have."""
    if not site.running or site.disaster:
        return set()

    archive = site.archive
    holds = {
        "journal-flag-outdated": site.journal_flag != site.database,
        "archive-forked": archive and archive.has_fresh_rival,
        "archive-lag": archive and not archive.is_mounted and not site.is_service,
    }
    return {finding for finding, is_due in holds.items() if is_due}


def _if_on_files(stage: Stage) -> list[str]:
    return only_if(not stage.original.database and not stage.original.disaster)


ACTIONS = [
    Action("audit", audit, lambda _: [""], 0.5),
    Action("doctor", doctor, lambda stage: only_if(_dangers(stage.original)), 3),
    Action("check", check_files, _if_on_files, 0.7),
]
