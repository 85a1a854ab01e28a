"""A copy or a restore drill runs beside the original, and the operator works on it.

Nothing of that enters the original's ledgers, so any trace of it there is a violation.
"""

import signal
from contextlib import suppress

from .. import backups, clients, commands, copies, gateway, recovery, remedies
from ..archive import Archive
from ..bench import copy_folder
from ..failure import Invariant, ViolationError, checking
from ..site import ARCHIVE_IS_INCOMPLETE, SECONDS_FOR_THE_ARCHIVE, Preference, Site
from ..stage import Stage
from ..web import UnansweredError
from . import history
from .action import Action, only_if

NEW_NAME = "x1"
EXIT_CODE_OF_AN_OUTDATED_STORE = 3
BEHIND_ITS_ARCHIVE = "the store is behind its archive"
QUESTION_ABOUT_A_DRILL = "may be that of a "
# A host also writes to its catalogue by itself, which can overtake a drill.
ATTEMPTS_AT_A_DRILL = 3


def start_copy(stage: Stage, words: list[str]) -> None:
    """`copy backend|machine as NAME [with archive]` starts a process on the saved snapshot.

    `backend` copies only what holds the store, and `machine` also a member's own directory.
    """
    stage.discard_copy()
    original, saved = stage.original, stage.saved
    assert saved
    what, _, name, *with_archive = words

    database = stage.bench.new_database(saved.dump) if saved.dump else None
    copy = copies.site_beside(original, "copy", name, database, saved.held)
    has_directory = what == "machine"
    if has_directory:
        copy_folder(saved.directories[name], copy.nodes[0].directory)

    with checking(Invariant.COPY, "a copy is started"):
        if with_archive:
            _try_to_take_archive(original, copy)
            return

        stage.copy = copy
        recovery.serve(copy)
        clients.verify_all(copy)


def copy_choices(stage: Stage) -> list[str]:
    site, saved = stage.original, stage.saved
    if not saved or site.disaster or stage.is_on_old_release:
        return []

    copied = [f"machine as {name}" for name in saved.directories]
    if saved.dump:
        copied += [f"backend as {name}" for name in _names(site)]

    # After a recovery, the saved store may be another one than the archive's writer.
    has_archive = site.archive and saved.archive_folder == site.archive.folder
    is_same_store = saved.generation == site.generation or not saved.dump
    if has_archive and is_same_store and site.is_backed_up:
        return copied + [f"{choice} with archive" for choice in copied]
    return copied


def start_other_release(stage: Stage, words: list[str]) -> None:
    """`copy on new|old release as NAME` serves a dump of the old release.

    The original runs the release that the copy does not.
    """
    stage.discard_copy()
    release, _, _, name = words
    tools = stage.bench.tools
    program = tools.program if release == "new" else tools.old_program
    saved = _saved_on_old_release(stage)
    assert program and saved

    database = stage.bench.new_database(saved.dump)
    copy = stage.copy = copies.site_beside(stage.original, "copy", name, database, saved.held)
    copy.program = copy.nodes[0].program = program

    with checking(Invariant.COPY, f"a copy is started on the {release} release"):
        recovery.serve(copy)
        clients.verify_all(copy)


def other_release_choices(stage: Stage) -> list[str]:
    site, saved = stage.original, _saved_on_old_release(stage)
    if not saved or not saved.dump or saved.generation != site.generation or site.disaster:
        return []

    # The old release keeps checkpoints in an archive's folder, so the dump may lack them.
    if saved.archive_folder:
        return []

    # Nothing can keep a copy on the old release from an original that is not wholly upgraded.
    if stage.is_on_old_release:
        return [f"new release as {name}" for name in _names(site)]
    return [f"old release as {name}" for name in _names(site) if not site.is_service]


def start_drill(stage: Stage, words: list[str]) -> None:
    """`drill as NAME [with archive|with copied archive]` restores and serves the newest backup."""
    for _ in range(ATTEMPTS_AT_A_DRILL):
        _attempt_drill(stage, words)
        if stage.copy:
            return


def _attempt_drill(stage: Stage, words: list[str]) -> None:
    """Leaves no copy if the original has written to the drill's archive since the restore."""
    stage.discard_copy()
    original = stage.original
    assert original.archive
    _, name, *with_archive = words
    is_rival = with_archive == ["with", "archive"]

    if original.running:
        # A read ends any takeover, whose entry could otherwise overtake the drill.
        clients.verify_all(original)
        backups.catch_up(original)
    source = original.archive
    if with_archive and not is_rival:
        with original.frozen():
            source = copies.copy_archive(original, source)

    with checking(Invariant.ARCHIVE, "a drill restores"):
        drill = stage.copy = copies.restore_beside(original, "drill", name, source)

    with checking(Invariant.COPY, "a drill is started"):
        if is_rival and original.running and _is_overtaken(drill, source):
            stage.discard_copy()
            return
        copies.serve_restored(drill, source, source if with_archive else None)
        clients.verify_all(drill)
        if is_rival:
            backups.catch_up(drill)

    if is_rival:
        original.archive.may_be_forked = True
        if original.running:
            original.archive.has_fresh_rival = True
        else:
            _note_successor(original)


def drill_choices(stage: Stage) -> list[str]:
    site = stage.original
    if not site.is_backed_up or site.disaster:
        return []

    # An account can be restored only by a host with an archive. To name a timeline of an encrypted
    # account, the operator would have to list its backup, for which only the catalogue has the key.
    ways = [
        *only_if(not site.is_service, ""),
        *only_if(not (site.is_service and site.keys), " with archive", " with archive"),
        " with copied archive",
    ]
    names = _names(site) if site.database else [site.nodes[0].name]
    return [f"as {name}{way}" for name in names for way in ways]


def work_on_copy(stage: Stage, words: list[str]) -> None:
    copy = stage.copy
    assert copy

    with checking(Invariant.COPY, f"the {copy.label} is worked on"):
        match words:
            case ["write"]:
                for store in copy.ledgers:
                    clients.write(copy, store)
                clients.verify_all(copy)
            case ["rollback"]:
                history.roll_back(copy, next(iter(copy.ledgers)))
            case ["erase", account]:
                _erase(copy, account)
            case ["stop"]:
                copy.stop()
                stage.discard_copy()
            case _:
                stage.discard_copy()


def work_choices(stage: Stage) -> list[str]:
    copy = stage.copy
    if not copy:
        return []

    erasures = [f"erase {account}" for account in copy.ledgers if copy.is_service]
    has_store = bool(copy.ledgers)
    return [
        *only_if(has_store, "write", "write"),
        *only_if(has_store and copy.archive, "rollback"),
        *erasures,
        "stop",
        "kill",
    ]


def misrestore(stage: Stage, _: list[str]) -> None:
    """Abandons a copy's timeline of the catalogue, and restores an account that the copy wrote to.

    The restore must ask instead of taking the copy's state, and name the way to the original's.
    """
    site = stage.original
    account = site.overtaken_account
    assert account

    stage.discard_rival()
    recovery.start_nodes(site, site.nodes)

    with checking(Invariant.COPY, "an account is restored after a copy has written to its backup"):
        _require_failed(site, account)
        for target in ("--all", account):
            restore = commands.run(site, ["account", "restore", target])
            if restore.code == 0 or QUESTION_ABOUT_A_DRILL not in restore.output():
                detail = f"`account restore {target}` does not ask: {restore.last_words()}"
                raise ViolationError(Invariant.COPY, detail)
            _require_failed(site, account)

    with checking(Invariant.REMEDY, "the restore's question is answered"):
        printed = remedies.ABANDON.search(restore.output())
        if not printed:
            raise ViolationError(Invariant.REMEDY, f"it names no command: {restore.last_words()}")
        commands.require(commands.run_printed(site, printed[1]))

        # A host reports a failure until it has tried to load the account again.
        for _attempt in site.bench.patience.attempts(f"{account} serves"):
            with suppress(clients.AccountFailedError):
                clients.verify(site, account)
                break

    stage.start()


def misrestore_choices(stage: Stage) -> list[str]:
    return only_if(stage.original.is_succeeded and stage.original.overtaken_account)


def _is_overtaken(drill: Site, archive: Archive) -> bool:
    """Starts the drill, which is refused if the original has gone on since the restore."""
    drill.archive = archive.seen_by_another_site()
    refusal = drill.start(drill.nodes[0])
    if refusal and BEHIND_ITS_ARCHIVE not in refusal:
        raise ViolationError(Invariant.WORKS, f"the drill is refused: {refusal}")
    return refusal is not None


def _require_failed(site: Site, account: str) -> None:
    """Loads the account, which must be refused."""
    if not clients.is_refused(site, account):
        raise ViolationError(Invariant.COPY, f"{account} serves although it is behind its backup")


def _try_to_take_archive(original: Site, copy: Site) -> None:
    """The copy has the original's identity. It may serve briefly, and is worked on meanwhile."""
    assert original.archive
    if original.running:
        backups.catch_up(original)

    is_up_to_date = copies.held_now(copy) == copies.held_now(original)
    copy.archive = original.archive.seen_by_another_site()
    (node,) = copy.nodes
    if copy.start(node) is not None:
        return

    assert node.process
    written = set()
    for store in list(copy.ledgers):
        request = gateway.put("copy/intruder", b"")
        with suppress(UnansweredError):
            copy.endpoint(node, store).post(request.path, request.body)
            written.add(store)
    if copy.is_service:
        _erase(copy, next(iter(copy.ledgers)))

    if not original.running:
        # Nothing tells this copy from a directory that was moved to a new disk.
        node.process.send(signal.SIGTERM)
        node.process.wait(SECONDS_FOR_THE_ARCHIVE)
        _note_successor(original)

        if copy.is_service and is_up_to_date and ARCHIVE_IS_INCOMPLETE not in node.process.output():
            original.overtaken_account = min(written & copy.ledgers.keys(), default=None)
    elif (code := node.process.wait()) != EXIT_CODE_OF_AN_OUTDATED_STORE:
        raise ViolationError(Invariant.COPY, f"with the original's archive, it ends with {code}")


def _note_successor(original: Site) -> None:
    """Another store has had the archive to itself. The operator will want the original back."""
    assert original.archive
    original.archive.forget()
    original.archive.may_be_forked = True
    original.disaster = Preference.PRESENT
    original.is_succeeded = True


def _erase(copy: Site, account: str) -> None:
    """The command may fail, since a copy must not delete backups that are the original's."""
    commands.run(copy, ["account", "delete", account, "--erase"])
    del copy.ledgers[account]


def _saved_on_old_release(stage: Stage) -> copies.Snapshot | None:
    return stage.saved if stage.is_on_old_release else stage.saved_before_upgrade


def _names(site: Site) -> list[str]:
    return [*(node.name for node in site.nodes), NEW_NAME]


ACTIONS = [
    Action("copy", start_copy, copy_choices, 5),
    Action("copy on", start_other_release, other_release_choices, 8, is_safe_on_old_release=True),
    Action("drill", start_drill, drill_choices, 4),
    Action("on-copy", work_on_copy, work_choices, 16, is_safe_on_old_release=True),
    Action("misrestore", misrestore, misrestore_choices, 30),
]
