"""One start with an ordinary mistake, which the operator then corrects.

The process may refuse, or serve the right data. Either way, the corrected start must work.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

from .. import clients
from ..site import Flags, Node, Site
from ..stage import Stage
from .action import Action, only_if


def misstart(stage: Stage, words: list[str]) -> None:
    site = stage.original
    name, mistake = words
    (node,) = site.choose(name)

    # The directory has then been in use, and tells the next start what it has belonged to.
    stage.serving()
    stage.start([node])
    site.stop([node])

    with _making(site, node, mistake) as flags:
        if site.start(node, flags) is None:
            for store in site.ledgers:
                clients.write(site, store)
            site.stop([node])
    stage.start([node])


def choices(stage: Stage) -> list[str]:
    site = stage.original
    if site.disaster:
        return []

    # With neither a flag nor a backup that leads to the store, an empty directory is a new one.
    leaves_a_trace = site.is_backed_up or (site.database and site.journal_flag)
    mistakes = [
        *only_if(leaves_a_trace, "unmounted"),
        *only_if(not site.database, "without-journal-files"),
        *only_if(site.journal_flag, "without-journal"),
        *only_if(site.archive and not stage.has_rival, "without-archive"),
        *only_if(site.keys, "without-keys"),
        "on-empty-database",
    ]
    return [f"{node.name} {mistake}" for node in site.nodes for mistake in mistakes]


@contextmanager
def _making(site: Site, node: Node, mistake: str) -> Iterator[Flags]:
    """Yields the flags for the mistaken start, and afterwards undoes what it did to files."""
    match mistake:
        case "unmounted":
            volume = site.empty_directory(node)
            node.directory.mkdir()
            yield site.flags
            site.empty_directory(node)
            volume.rename(node.directory)

        case "without-journal-files":
            files = list(node.directory.rglob("*.journal"))
            hidden = {file: site.bench.set_aside(file) for file in files}
            yield site.flags
            for file, aside in hidden.items():
                aside.rename(file)

        case "without-archive":
            assert site.archive
            site.archive.is_followed = False
            yield replace(site.flags, archive=None)

        case "without-journal":
            yield replace(site.flags, journal=None)
        case "without-keys":
            yield replace(site.flags, keys=None)
        case _:
            yield replace(site.flags, journal=site.bench.new_database())


ACTIONS = [Action("misstart", misstart, choices, 4)]
