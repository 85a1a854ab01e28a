"""Waits for the archive, and uses it: the operator's side of backup and restore."""

import re
import shlex
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from . import clients, commands
from .archive import Archive, Mark
from .failure import Invariant, ViolationError
from .processes import Process
from .site import CATALOGUE, CATALOGUE_TOKEN, STORE, TOKEN, Site, logged_errors
from .web import UnansweredError

MKDIR = re.compile(r"`(mkdir -p [^`]+)`")
# A running host looks this often for accounts that have no backup.
SECONDS_BETWEEN_SEARCHES = 60


def root_store(site: Site) -> str:
    """The store without which no process of the site starts."""
    return CATALOGUE if site.is_service else STORE


def url_of(site: Site, archive: Archive, store: str) -> str:
    if store == STORE:
        return archive.url
    token = CATALOGUE_TOKEN if store == CATALOGUE else f"meridian.{site.accounts[store].id}"
    return f"{archive.url}/{token}.backup"


def catch_up(site: Site) -> None:
    """Waits until the program says that its archive, which must be mounted, has everything.

    An account whose backup is known to be complete is left alone, so that it can stay idle. So is
    one that has to reach a blank archive without a client.
    """
    archive = site.archive
    assert archive and archive.is_mounted

    # Only a fresh write shows that archiving works now. The figures may be from before.
    if site.is_service and (CATALOGUE not in archive.marks or not archive.is_claimed):
        _touch_catalogue(site)
    first = next(iter(site.ledgers))
    unattended = _unattended_accounts(site, archive)
    behind = []
    for store, ledger in site.ledgers.items():
        if store in unattended:
            continue

        mark = archive.marks.get(store)
        needs_write = mark is None or (store == first and not archive.is_claimed)
        if needs_write or (mark and mark.version < ledger.newest):
            clients.verify(site, store)
            behind.append(store)
        if needs_write:
            clients.touch(site, store)

    for store in behind:
        ledger = site.ledgers[store]
        for _ in site.bench.patience.attempts(f"the archive has all of {store}"):
            if _archived_revision(site, store) >= ledger.revision:
                break
            look_after(site, archive)
        archive.marks[store] = Mark(ledger.newest, ledger.revision)

    if site.is_service:
        archive.marks[CATALOGUE] = _catch_up_catalogue(site, archive)
    for account in unattended:
        archive.marks[account] = _await_unattended_backup(site, archive, account)
    archive.is_followed = archive.is_claimed = True
    archive.is_replaced = archive.is_blank = False


def restore_command(site: Site, archive: Archive) -> list[str]:
    """The manual's command that fills the site's empty backend from `archive`."""
    words = ["restore", url_of(site, archive, root_store(site)), *site.key_flag]

    if site.database:
        words += ["--journal", site.bench.postgres.url(site.database)]
        words += ["--initial-cluster-token", CATALOGUE_TOKEN if site.is_service else TOKEN]
        return [*words, "--data-dir", str(site.bench.new_path("scratch"))]

    directory = site.nodes[0].directory
    return [*words, "--data-dir", str(directory / CATALOGUE if site.is_service else directory)]


def clear_directories(site: Site) -> None:
    """Stops the site, and moves away what the manual says to before a restore."""
    site.kill()
    for node in site.nodes:
        if site.is_service:
            site.bench.set_aside(node.directory / CATALOGUE)
        else:
            site.empty_directory(node)


def naming_timeline(
    site: Site, archive: Archive, store: str, command: Callable[[Sequence[str]], Process]
) -> Process:
    """Runs a command that reads the store's backup, and answers if it asks for a timeline.

    `command` gets further flags. It may ask only where the operator has caused a fork. One that
    still runs has not asked.
    """
    process = command([])
    if not process.code or not archive.may_be_forked or "--timeline" not in process.output():
        return process

    revision = archive.marks[store].revision
    own = _timelines_with(site, archive, store, revision)
    if not own:
        detail = f"no timeline has revision {revision} of {store}, which was archived"
        raise ViolationError(Invariant.ARCHIVE, detail)
    return command(["--timeline", str(max(own))])


def run_on_backup(site: Site, archive: Archive, store: str, words: Sequence[str]) -> Process:
    """`naming_timeline` for a subcommand."""
    return naming_timeline(site, archive, store, lambda more: commands.run(site, [*words, *more]))


def restore_accounts(site: Site, source: Archive) -> None:
    """The manual's last step for a service whose catalogue has been restored from `source`."""
    await_own_hosts(site)
    for account in site.accounts:
        commands.require(run_on_backup(site, source, account, ["account", "restore", account]))


def await_own_hosts(site: Site) -> None:
    """A restored catalogue lists all former hosts, and a restore goes to the account's host."""
    own = {node.name for node in site.running}
    for _ in site.bench.patience.attempts(f"the {site.label} counts only its own hosts as up"):
        hosts = commands.document(site, ["host", "list"]).get("hosts", [])
        if {host["name"] for host in hosts if host["presence"] != "down"} == own:
            break


def _timelines_with(site: Site, archive: Archive, store: str, revision: int) -> list[int]:
    listing = ["backup", "list", url_of(site, archive, store), *site.key_flag]
    return [
        timeline["timeline"]
        for timeline in commands.document(site, listing).get("timelines", [])
        if timeline["from"] and timeline["from"]["revision"] <= revision
        if timeline["to"] and revision <= timeline["to"]["revision"]
    ]


def _unattended_accounts(site: Site, archive: Archive) -> list[str]:
    """The accounts that the hosts must back up unasked. The first one is written to anyway."""
    # Their backups are judged by a listing. After a fork, that may show the revision in a lost
    # history, and for an encrypted account it needs a key that only the catalogue has.
    if not archive.is_blank or archive.may_be_forked or site.keys:
        return []
    return [account for account in list(site.ledgers)[1:] if account not in archive.marks]


def _await_unattended_backup(site: Site, archive: Archive, account: str) -> Mark:
    """Asks only the archive, since a request to the account would load it."""
    ledger = site.ledgers[account]
    expectation = f"the archive has all of {account}, which no client uses"

    for _ in site.bench.patience.attempts(expectation, SECONDS_BETWEEN_SEARCHES):
        if _timelines_with(site, archive, account, ledger.revision):
            break
        look_after(site, archive)
    return Mark(ledger.newest, ledger.revision)


def _touch_catalogue(site: Site) -> None:
    """Gives an account a quota that it has not had before."""
    account = next(iter(site.ledgers))
    document = {"name": account, "quota": f"{2048 + site.bench.new_number()}MiB"}

    for _ in site.bench.patience.attempts("the catalogue takes a change"):
        site.require_alive()
        with suppress(UnansweredError):
            site.pages(site.running[0]).put(f"/v1/accounts/{account}", document)
            return


def _catch_up_catalogue(site: Site, archive: Archive) -> Mark:
    """No answer tells the catalogue's revision, so the archive itself is asked too."""
    for _ in site.bench.patience.attempts("the archive has all of the catalogue"):
        revision = int(_metric(site, "meridian_archive_revision"))
        is_reported = revision > 0 and _metric(site, "meridian_archive_lag_seconds") == 0
        if is_reported and _timelines_with(site, archive, CATALOGUE, revision):
            break
        look_after(site, archive)
    return Mark(0, revision)


def _archived_revision(site: Site, store: str) -> int:
    if not site.is_service:
        return int(_metric(site, "meridian_archive_revision"))

    # Only a loaded account reports its backup, and the read keeps it loaded.
    clients.verify(site, store)
    members = clients.describe_account(site, store).get("members", {}).values()
    backups = [(member["store"] or {}).get("backup") or {} for member in members]
    return max((backup.get("revision") or 0 for backup in backups), default=0)


def _metric(site: Site, name: str) -> float:
    """The highest value among the running nodes, since only the leader has the archive's."""
    values = [0.0]
    for node in site.running:
        try:
            page = site.pages(node).get("/metrics")
        except UnansweredError:
            continue
        values += map(float, re.findall(rf"^{name} (\S+)$", page, re.MULTILINE))
    return max(values)


def look_after(site: Site, archive: Archive) -> None:
    """Runs the `mkdir` that the logs ask for, but only if the backups are known to be gone."""
    site.require_alive()
    if not archive.is_replaced:
        return

    processes = [node.process for node in site.nodes if node.process]
    errors = "\n".join(error for process in processes for error in logged_errors(process))
    for command in sorted(set(MKDIR.findall(errors))):
        folders = shlex.split(command)[2:]
        if not all(Path(folder).exists() for folder in folders):
            commands.require(commands.run_printed(site, command))
