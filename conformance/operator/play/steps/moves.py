"""The store changes its backend, or goes back to etcd."""

from .. import clients, commands, copies, etcd, recovery, remedies
from ..bench import copy_folder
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
        _move_or_mend(site, command)
    if site.unanswered:
        raise ViolationError(Invariant.WORKS, "a request has failed in the move of the service")

    stage.sealed_database = site.database
    site.database = site.journal_flag = target
    site.generation += 1
    for store in site.ledgers:
        clients.write(site, store)


def move_service_choices(stage: Stage) -> list[str]:
    return only_if(stage.is_calm_service, *[""] * 3, *commands.INTERRUPTIONS)


def copy_former(stage: Stage, words: list[str]) -> None:
    """`copy former database|directory as NAME` starts on what the store has left in a move.

    The original may be stopped. It is checked afterwards, as after every step.
    """
    site = stage.original
    stage.discard_copy()
    what, _, name = words
    copy = copies.site_beside(site, "copy", name, None, copies.held_now(site))
    (node,) = copy.nodes

    if what == "database":
        assert stage.sealed_database
        dump = stage.bench.new_path("dump")
        stage.bench.postgres.dump(stage.sealed_database, dump)
        copy.database = copy.journal_flag = stage.bench.new_database(dump)
    else:
        with site.frozen():
            copy_folder(site.choose(name)[0].directory, node.directory)

    refusal = copy.start(node)
    copy.kill()
    if not refusal or "the store has moved" not in refusal:
        raise ViolationError(Invariant.COPY, f"a copy of the former {what} says: {refusal}")


def copy_former_choices(stage: Stage) -> list[str]:
    site = stage.original
    if site.disaster or not site.database or stage.is_on_old_release:
        return []

    names = [node.name for node in site.nodes]
    databases = [f"database as {name}" for name in [*names, "x1"] if stage.sealed_database]

    # The directories of the last release do not record which one has seen the move.
    has_left_file = not site.journal_flag and Trait.OLD not in stage.world.traits
    return databases + only_if(has_left_file, f"directory as {names[0]}")


def update_flag(stage: Stage, _: list[str]) -> None:
    stage.original.journal_flag = stage.original.database


def rename_database(stage: Stage, _: list[str]) -> None:
    """Drops the database that the store has left, and gives its name to the present one."""
    site = stage.original
    assert stage.sealed_database and site.database
    site.stop()

    stage.bench.postgres.replace(stage.sealed_database, site.database)
    site.database = site.journal_flag = stage.sealed_database
    stage.sealed_database = None


def rename_choices(stage: Stage) -> list[str]:
    site = stage.original
    is_possible = stage.sealed_database and site.database and not site.is_service
    return only_if(is_possible and not site.disaster)


def misplace_database(stage: Stage, _: list[str]) -> None:
    """For one start, the store's database is missing, and the one that it has left has a dump."""
    site = stage.original
    postgres = stage.bench.postgres
    assert stage.sealed_database and site.database
    stage.start()
    dump = stage.bench.new_path("dump")
    postgres.dump(site.database, dump)
    clients.write(site, STORE)
    clients.verify(site, STORE)
    site.stop()

    aside = stage.bench.new_database()
    postgres.replace(aside, site.database)
    postgres.replace(stage.sealed_database, stage.bench.new_database(dump))
    for node in site.nodes:
        if not site.start(node):
            raise ViolationError(Invariant.ACKNOWLEDGED, f"{node.name} serves an old dump")

    postgres.replace(site.database, aside)
    stage.sealed_database = None
    for node in site.nodes:
        if refusal := site.start(node):
            raise ViolationError(Invariant.WORKS, f"{node.name} stays with the dump: {refusal}")


def misplace_choices(stage: Stage) -> list[str]:
    is_flag_outdated = stage.original.journal_flag == stage.sealed_database
    return rename_choices(stage) if is_flag_outdated else []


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


def _never(_: Stage) -> bool:
    return False


def _if_flag_is_outdated(stage: Stage) -> list[str]:
    return only_if(stage.original.journal_flag != stage.original.database)


ACTIONS = [
    Action("move", move, move_choices, 4, is_safe_on_old_release=True),
    Action("move service", move_service, move_service_choices, 4),
    Action("copy former", copy_former, copy_former_choices, 6),
    Action("update flag", update_flag, _if_flag_is_outdated, 4),
    Action("rename database", rename_database, rename_choices, 2),
    # The dump stays where --journal points, so the model cannot judge a later loss of a directory.
    Action("misplace database", misplace_database, misplace_choices, 1, is_affordable=_never),
    Action("revert", revert, revert_choices, 4),
]
