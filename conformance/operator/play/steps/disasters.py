"""A directory or a database is lost, or an old copy is put in its place.

The next start finds out, and the operator then follows its refusals. Until that is over, there is
no second disaster and the archive stays as it is. A step is not possible if it would destroy every
copy of the store, because nothing would be left to check.
"""

from .. import clients, commands
from ..bench import copy_folder
from ..copies import Held
from ..site import STORE, TOKEN, Preference, Site
from ..stage import Stage
from .action import Action, only_if

KEEP = [f"keep {preference}" for preference in Preference]
# The tables in which PostgreSQL has the shared checkpoints.
OBJECT_TABLES = ["meridian_object", "meridian_chunk"]


def lose_directory(stage: Stage, words: list[str]) -> None:
    site = stage.original
    nodes = site.choose(words[0])
    site.kill(nodes)

    for node in nodes:
        site.empty_directory(node)
    if not site.database:
        _strike(stage, _nothing(site), Preference.NEWEST)
    else:
        _correct_journal_flag(stage)


def _correct_journal_flag(stage: Stage) -> None:
    """Without its own directory, only the last database's seal shows a member where to go."""
    site = stage.original
    if not site.journal_flag or site.journal_flag != stage.sealed_database:
        site.journal_flag = site.database


def lose_directory_choices(stage: Stage) -> list[str]:
    site = stage.original
    names = [node.name for node in site.nodes if node.directory.exists()]
    if not site.database:
        return only_if(site.is_backed_up and not site.disaster, "all", *names)

    is_last_copy = not site.is_backed_up and not all(it.held for it in site.ledgers.values())
    return only_if(names and not is_last_copy, "all", *names)


def lose_journal_files(stage: Stage, _: list[str]) -> None:
    site = stage.original
    site.stop()

    for file in list(site.nodes[0].directory.rglob("*.journal")):
        file.unlink()
    _strike(stage, _nothing(site), Preference.NEWEST)


def lose_journal_files_choices(stage: Stage) -> list[str]:
    site = stage.original
    return only_if(not site.database and site.is_backed_up and not site.disaster)


def put_back_directory(stage: Stage, words: list[str]) -> None:
    """On a file, that takes the store back. With a database, it only outdates a cache."""
    site = stage.original
    (node,) = site.choose(words[0])
    assert stage.saved

    site.stop([node])
    site.empty_directory(node)
    copy_folder(stage.saved.directories[node.name], node.directory)
    if not site.database:
        _strike(stage, stage.saved.held, Preference(words[2]))
    else:
        _correct_journal_flag(stage)


def put_back_directory_choices(stage: Stage) -> list[str]:
    site, saved = stage.original, stage.saved
    if not saved or not _can_go_back(site):
        return []

    if site.database:
        return only_if(
            saved.generation == site.generation and saved.directories, *saved.directories
        )
    return only_if(not saved.dump, *(f"{site.nodes[0].name} {keep}" for keep in KEEP))


def lose_database(stage: Stage, _: list[str]) -> None:
    """Sets up an empty database at the address of the lost one."""
    site = stage.original
    if site.is_service:
        site.kill()

    _replace_database(stage, stage.bench.new_database())
    _strike(stage, _nothing(site), Preference.NEWEST)

    # Running members take missing tables for an outage. This command creates them, as `recover`
    # does before it waits for a member.
    if site.running:
        assert site.database
        scratch = ["--data-dir", str(stage.bench.new_path("scratch"))]
        journal = ["--journal", stage.bench.postgres.url(site.database)]
        commands.run(site, ["repair", *scratch, *journal, "--initial-cluster-token", TOKEN])
        _let_members_notice(site)


def lose_database_choices(stage: Stage) -> list[str]:
    site = stage.original
    has_other_copy = site.is_backed_up or (site.running and not site.is_service)
    return only_if(site.database and _can_go_back(site) and has_other_copy)


def put_back_database(stage: Stage, words: list[str]) -> None:
    """Loads the saved dump into a new database, which then takes the name of the site's.

    Members that have seen later writes are left running.
    """
    site, saved = stage.original, stage.saved
    assert saved
    if site.is_service or site.ledgers[STORE].newest in saved.held[STORE]:
        site.stop()

    _replace_database(stage, stage.bench.new_database(saved.dump))
    _strike(stage, saved.held, Preference(words[1]))
    _let_members_notice(site)


def rewind_database(stage: Stage, words: list[str]) -> None:
    """Takes the database back without a trace, as a snapshot of its disk would."""
    site, saved = stage.original, stage.saved
    assert saved and saved.dump and site.database
    site.stop()

    stage.bench.postgres.refill(site.database, saved.dump, keeping=[])
    _strike(stage, saved.held, Preference(words[1]))


def tear_database(stage: Stage, _: list[str]) -> None:
    """Rewinds, but leaves the newer checkpoints, as when a backend was copied while written to."""
    site, saved = stage.original, stage.saved
    assert saved and saved.dump and site.database
    site.stop()

    stage.bench.postgres.refill(site.database, saved.dump, keeping=OBJECT_TABLES)
    held = {STORE: site.ledgers[STORE].since(min(saved.held[STORE]))}
    _strike(stage, held, Preference.PRESENT)


def old_database_choices(stage: Stage) -> list[str]:
    site, saved = stage.original, stage.saved
    has_dump = saved and saved.dump and saved.generation == site.generation
    return only_if(has_dump and _can_go_back(site), *KEEP)


def tear_choices(stage: Stage) -> list[str]:
    return only_if(old_database_choices(stage) and not stage.original.archive)


def _can_go_back(site: Site) -> bool:
    """Without an archive, the manual promises too little of a service to judge it by."""
    is_archive_sound = site.is_backed_up if site.archive else not site.is_service
    return is_archive_sound and not site.disaster


def _nothing(site: Site) -> Held:
    return {store: frozenset() for store in site.ledgers}


def _strike(stage: Stage, held: Held, preference: Preference) -> None:
    site = stage.original
    stage.discard_rival()

    for store, ledger in site.ledgers.items():
        ledger.held = held[store]
    site.disaster = preference
    site.journal_flag = site.database
    if site.archive:
        site.archive.is_followed = False


def _replace_database(stage: Stage, by: str) -> None:
    site = stage.original
    assert site.database

    # A member can miss only the entries that it has applied.
    if site.running:
        clients.verify_all(site)
    stage.bench.postgres.replace(site.database, by)


def _let_members_notice(site: Site) -> None:
    for node in site.running:
        site.reap(node)
        node.remembers = node.has_read
        node.has_saved_state = True


ACTIONS = [
    Action("lose directory", lose_directory, lose_directory_choices, 3),
    Action("lose journal-files", lose_journal_files, lose_journal_files_choices, 1),
    Action("lose database", lose_database, lose_database_choices, 2),
    Action("put-back directory", put_back_directory, put_back_directory_choices, 4),
    Action("put-back database", put_back_database, old_database_choices, 4),
    Action("rewind database", rewind_database, old_database_choices, 3),
    Action("tear database", tear_database, tear_choices, 2),
]
