"""Reads a refusal as an operator would, does what it says, and records what that agrees to lose."""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from . import backups, commands
from .failure import Invariant, ViolationError
from .processes import Process
from .site import CATALOGUE, STORE, Node, Preference, Site

# The commands in backticks that are complete, unlike a mere mention such as `meridian restore`.
RESTORE = re.compile(r"`((?:mv [^`]+ && )?meridian restore \S+ [^`]*--[^`]+)`")
RESTORE_ACCOUNT = re.compile(r"`(meridian account restore [^`]+)`")
ABANDON = re.compile(r"`(meridian backup abandon \S+ [^`]*--timeline [^`]+)`")
# The address, without its query, that a command in backticks gives as its journal.
JOURNAL_OF_COMMAND = re.compile(r"meridian (?:recover|restore) [^`]*--journal '?([^`'? ]+)")
MISSING_DATABASE = re.compile(r'database "(\w+)" does not exist .*create the database')
# The states among which an operator who wants the newest writes chooses, the best first.
PLACES = ["archive", "member", "checkpoint", "journal"]
# A host's record that it has had an archive, which it may ask the operator to delete.
LAST_ARCHIVE = "last-archive"


@dataclass(frozen=True)
class Refusal:
    """Why a process has ended, or why an account has failed."""

    store: str
    message: str
    node: Node | None = None


def follow(site: Site, refusal: Refusal) -> None:
    """Carries out one remedy. It is a violation if none is offered, or if there was no cause."""
    if tend_archive(site, refusal):
        return

    subject = refusal.node.name if refusal.node else f"the account {refusal.store}"
    if not site.disaster:
        detail = f"{subject} of the {site.label} is refused without a cause: {refusal.message}"
        raise ViolationError(Invariant.WORKS, detail)

    if len(set(JOURNAL_OF_COMMAND.findall(refusal.message))) > 1:
        detail = f"the remedies for {subject} name different journals: {refusal.message}"
        raise ViolationError(Invariant.REMEDY, detail)

    newest = [_printed_restore, _keep_member, _described_restore]
    present = [_abandon, _keep_database]
    ways = newest + present if site.disaster is Preference.NEWEST else present + newest

    site.generation += 1
    if not any(way(site, refusal) for way in [_create_database, _recover, _start_afresh, *ways]):
        detail = f"{subject} is refused with no remedy that can be followed: {refusal.message}"
        raise ViolationError(Invariant.REMEDY, detail)


def tend_archive(site: Site, refusal: Refusal) -> bool:
    """The remedies for an archive that is unmounted, replaced or given up. They lose nothing."""
    archive = site.archive
    if archive and not archive.is_mounted and "mount" in refusal.message:
        archive.mount(site.bench)
        return True

    if archive and archive.is_replaced and (printed := backups.MKDIR.search(refusal.message)):
        _require(commands.run_printed(site, printed[1]))
        return True

    if not archive and refusal.node and LAST_ARCHIVE in refusal.message:
        (refusal.node.directory / LAST_ARCHIVE).unlink(missing_ok=True)
        return True
    return False


def _create_database(site: Site, refusal: Refusal) -> bool:
    """The members ask for a database by the name that they recorded at a move."""
    missing = MISSING_DATABASE.search(refusal.message)
    if not missing:
        return False
    if any(ledger.held for ledger in site.ledgers.values()):
        detail = f"a second database is asked for, though one has the store: {refusal.message}"
        raise ViolationError(Invariant.REMEDY, detail)

    site.bench.postgres.replace(missing[1], site.bench.new_database())
    site.database = missing[1]
    if not site.program.recovers:
        # A restore by hand empties the directories, which alone lead from the flag to that name.
        site.journal_flag = site.database
    return True


def _recover(site: Site, refusal: Refusal) -> bool:
    """Has `meridian recover` find the way. For one account, only a choice is left to others."""
    if not site.program.recovers:
        return False
    if not refusal.node:
        return site.disaster is Preference.NEWEST and _recover_accounts(site)
    if "`meridian recover " not in refusal.message:
        detail = f"the refusal does not name `meridian recover`: {refusal.message}"
        raise ViolationError(Invariant.REMEDY, detail)

    words = ["recover", *site.arguments(refusal.node, site.flags), "--yes", "-w", "json"]
    is_held = all(ledger.held for ledger in site.ledgers.values())
    choice = ["--keep=journal"] if site.disaster is Preference.PRESENT and is_held else []
    process = _run_recover(site, refusal.store, [*words, *choice])
    answer = commands.document_of(process)

    # An empty directory does not know of a move, but the printed command does.
    is_sealed = "run the command for that journal" in answer.get("error", "")
    is_outdated = site.journal_flag != site.database
    if is_sealed and is_outdated and f"/{site.database}?" in refusal.message:
        site.journal_flag = site.database
        return _recover(site, refusal)

    # The operator wants the newest writes, unless the store has been brought back already.
    if "you have to choose" in answer.get("error", ""):
        places = [candidate["place"] for candidate in answer["candidates"]]
        is_replaced = is_held and "start with an empty --data-dir" in refusal.message
        place = "journal" if is_replaced else min(places, key=PLACES.index)
        choice = [f"--keep={place}"]
        process = _run_recover(site, refusal.store, [*words, *choice])
        answer = commands.document_of(process)

    _require(process)
    _agree_to_recovery(site, refusal, answer["keep"], is_chosen=bool(choice))
    return True


def _run_recover(site: Site, store: str, words: Sequence[str]) -> Process:
    def run(more: Sequence[str]) -> Process:
        # A running member may begin a timeline of its own while the command works.
        process = commands.run(site, [*words, *more])
        if process.code != 0 and "run the command again" in process.output():
            return commands.run(site, [*words, *more])
        return process

    if site.archive and site.is_backed_up and not any("--keep=journal" in it for it in words):
        plain = run([])
        if "several timelines" not in plain.output() and "was abandoned" not in plain.output():
            return plain
        words = [word for word in words if not word.startswith("--keep")]
        return backups.naming_timeline(site, site.archive, store, run)
    return run([])


def _agree_to_recovery(site: Site, refusal: Refusal, place: str | None, *, is_chosen: bool) -> None:
    """A state that the command has proposed must have all that any other place had."""
    assert refusal.node
    site.was_restored |= place == "archive"
    ledger = site.ledgers.get(refusal.store)
    if not ledger:
        if place == "journal" and is_chosen and site.was_restored:
            for of_account in site.ledgers.values():
                of_account.allow(of_account.held)
        return

    known = {"journal": min(ledger.held, default=0)}
    if refusal.node.has_saved_state:
        known["member"] = refusal.node.remembers
    if site.archive and site.is_backed_up:
        known["archive"] = site.archive.marks[refusal.store].version

    if place == "journal" and is_chosen:
        ledger.agree_to(ledger.held)
    elif place:
        ledger.agree_to(ledger.since(known.get(place, 0) if is_chosen else max(known.values())))


def _recover_accounts(site: Site) -> bool:
    answer = commands.document(site, ["recover", "--admin", commands.admin(site), "--yes"])
    for account in answer.get("accounts", []):
        if site.archive and (ledger := site.ledgers.get(account["name"])):
            ledger.agree_to(ledger.since(site.archive.marks[account["name"]].version))
    return "error" not in answer and bool(answer["accounts"])


def _start_afresh(site: Site, refusal: Refusal) -> bool:
    """A directory from before the database was filled again may belong to another store."""
    is_filled = site.database and all(ledger.held for ledger in site.ledgers.values())
    if not refusal.node or not is_filled or "start with an empty --data-dir" not in refusal.message:
        return False

    site.empty_directory(refusal.node)
    return True


def _printed_restore(site: Site, refusal: Refusal) -> bool:
    printed = RESTORE.search(refusal.message) or RESTORE_ACCOUNT.search(refusal.message)
    if not printed or not site.is_backed_up:
        return False

    # What an earlier `mv DIR DIR.old` has left would be in the way of this one.
    for leftover in [*site.bench.data.glob("*.old"), *site.bench.data.glob("original-*/*.old")]:
        site.bench.set_aside(leftover)

    command = printed[1]
    if "--journal" in command and "--replace" not in command:
        backups.clear_directories(site)

    def run(more: Sequence[str]) -> Process:
        # The second attempt, which names a timeline, finds the directory moved already.
        line = command.rpartition(" && ")[2] if more else command
        return commands.run_printed(site, " ".join([line, *more]))

    _restore(site, refusal.store, run)
    return True


def _described_restore(site: Site, refusal: Refusal) -> bool:
    """Follows the manual where the message only says to restore."""
    if not site.archive or not site.is_backed_up:
        return False
    if not re.search(r"restore|meridian repair", refusal.message):
        return False

    if refusal.store not in (STORE, CATALOGUE):
        words = ["account", "restore", refusal.store]
    elif site.database and all(ledger.held for ledger in site.ledgers.values()):
        words = backups.restore_command(site, site.archive)
        words += ["--replace", "--archive", site.archive.url]
    else:
        backups.clear_directories(site)
        words = backups.restore_command(site, site.archive)

    _restore(site, refusal.store, lambda more: commands.run(site, [*words, *more]))
    return True


def _restore(site: Site, store: str, command: Callable[[Sequence[str]], Process]) -> None:
    assert site.archive
    process = backups.naming_timeline(site, site.archive, store, command)

    # Whoever has given up the catalogue's later history is asked about that of each account.
    may_ask = site.disaster is Preference.PRESENT and store not in (STORE, CATALOGUE)
    if process.code and may_ask and _abandon(site, Refusal(store, process.output())):
        _require(command([]))
        return

    _require(process)
    site.was_restored |= store == backups.root_store(site)

    if ledger := site.ledgers.get(store):
        ledger.agree_to(ledger.since(site.archive.marks[store].version))


def _abandon(site: Site, refusal: Refusal) -> bool:
    printed = ABANDON.search(refusal.message)
    if not printed or not all(ledger.held for ledger in site.ledgers.values()):
        return False

    _require(commands.run_printed(site, printed[1]))
    if ledger := site.ledgers.get(refusal.store):
        ledger.agree_to(ledger.held)
    elif site.was_restored:
        # Giving up a restored service settles the matter for its accounts, as the manual says.
        for ledger in site.ledgers.values():
            ledger.allow(ledger.held)
    return True


def _keep_database(site: Site, refusal: Refusal) -> bool:
    if not _offers_repair(site, refusal) or not site.ledgers[STORE].held:
        return False

    _require(_repair(site, refusal, "database"))
    ledger = site.ledgers[STORE]
    ledger.agree_to(ledger.held)
    return True


def _keep_member(site: Site, refusal: Refusal) -> bool:
    if not _offers_repair(site, refusal):
        return False

    # Only a member that was running when the entries were lost has saved its state.
    assert refusal.node
    repair = _repair(site, refusal, "member")
    if repair.code != 0 and not refusal.node.has_saved_state:
        return False

    _require(repair)
    ledger = site.ledgers[STORE]
    ledger.agree_to(ledger.since(max(refusal.node.remembers, min(ledger.held, default=0))))
    return True


def _offers_repair(site: Site, refusal: Refusal) -> bool:
    return refusal.store == STORE and bool(site.database) and "meridian repair" in refusal.message


def _repair(site: Site, refusal: Refusal, side: str) -> Process:
    assert refusal.node
    flags = site.arguments(refusal.node, site.flags)
    command = ["repair", f"--keep={side}", *flags]

    # A running member may begin a timeline of its own while the command works.
    repair = commands.run(site, command)
    if repair.code != 0 and "run the command again" in repair.output():
        return commands.run(site, command)
    return repair


def _require(process: Process) -> None:
    if process.code != 0:
        detail = f"the remedy of {process.log.name} fails: {process.last_words()}"
        raise ViolationError(Invariant.REMEDY, detail)
