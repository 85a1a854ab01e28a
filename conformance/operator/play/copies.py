"""Takes copies of a site's storage, and builds other sites from them."""

from dataclasses import dataclass
from pathlib import Path

from . import backups, commands, recovery
from .archive import Archive
from .bench import copy_folder
from .ledger import Version
from .site import Site

Held = dict[str, frozenset[Version]]


@dataclass(frozen=True)
class Snapshot:
    """What an operator has saved of a site. Putting it back or starting on it takes a copy."""

    directories: dict[str, Path]
    """By the name of the node."""
    dump: Path | None
    archive: Archive | None
    held: Held
    generation: int
    archive_folder: Path | None
    """The archive that `archive` is a copy of."""


def take_snapshot(site: Site) -> Snapshot:
    directories = {}
    archive = None

    # The database comes last, so that nothing else in the snapshot is ahead of it.
    with site.frozen():
        if site.archive and site.is_backed_up:
            archive = copy_archive(site, site.archive)
        for node in site.nodes:
            if node.directory.exists():
                directories[node.name] = site.bench.new_path(f"saved-{node.name}")
                copy_folder(node.directory, directories[node.name])
    dump = dump_database(site) if site.database else None

    folder = site.archive.folder if site.archive else None
    return Snapshot(directories, dump, archive, held_now(site), site.generation, folder)


def held_now(site: Site) -> Held:
    return {store: ledger.held for store, ledger in site.ledgers.items()}


def dump_database(site: Site) -> Path:
    assert site.database
    dump = site.bench.new_path("dump")
    site.bench.postgres.dump(site.database, dump)
    return dump


def copy_archive(site: Site, archive: Archive) -> Archive:
    """Nothing may write to `archive` meanwhile."""
    folder = site.bench.new_path("archive")
    copy_folder(archive.folder, folder)
    return Archive(folder, dict(archive.marks), may_be_forked=archive.may_be_forked)


def site_beside(original: Site, label: str, name: str, database: str | None, held: Held) -> Site:
    """A site of one node, with an empty directory, no archive and addresses of its own."""
    site = Site(
        original.bench,
        label,
        original.kind,
        original.program,
        database=database,
        journal_flag=database,
        archive=None,
        keys=original.keys,
        is_busy=original.is_busy,
        ledgers={store: original.ledgers[store].for_copy(held[store]) for store in held},
        accounts=original.accounts,
    )
    site.add_node(name)
    return site


def restore_beside(original: Site, label: str, name: str, source: Archive) -> Site:
    """Restores the newest backup as the manual says, into the original's kind of backend."""
    ledgers = original.ledgers.items()
    held = {store: ledger.since(source.marks[store].version) for store, ledger in ledgers}
    database = original.bench.new_database() if original.database else None
    site = site_beside(original, label, name, database, held)

    restore = backups.restore_command(site, source)
    commands.require(backups.run_on_backup(site, source, backups.root_store(site), restore))
    return site


def serve_restored(site: Site, source: Archive, archive: Archive | None) -> None:
    """Starts the site of `restore_beside` with `archive`, from which accounts are restored."""
    site.archive = archive.seen_by_another_site() if archive else None
    recovery.serve(site)

    if site.is_service:
        backups.restore_accounts(site, source)
