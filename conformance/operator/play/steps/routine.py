"""Every day's work: start, stop, kill, write, save a copy, rotate a key, upgrade."""

import os
from dataclasses import replace

from .. import clients, commands, copies, gateway, keys
from ..program import CHECKPOINT_BYTES
from ..site import STORE, Node, Site
from ..stage import Stage
from .action import Action, only_if

# What makes a checkpoint due in a release that has no flag for it.
CHECKPOINT_BYTES_OF_AN_ACCOUNT = 1 << 20
CHECKPOINT_BYTES_OF_A_SERVER = 64 << 20
LARGEST_VALUE = 1_000_000
PUTS_OF_A_BURST = 150
# Doctor's findings that a slow or crowded machine can cause.
ABOUT_THE_MACHINE = {"latency", "lag", "stalled", "overload", "disk-space", "memory", "open-files"}


def start(stage: Stage, words: list[str]) -> None:
    stage.start(stage.original.choose(words[0]))


def start_choices(stage: Stage) -> list[str]:
    site = stage.original
    stopped = [node for node in site.nodes if not node.process]

    # A member that came later could reopen the question of which history to keep.
    if site.disaster:
        return _names([it for it in stopped if _is_alone_with_a_directory(site, it)]) or ["all"]
    return _names(stopped)


def stop(stage: Stage, words: list[str]) -> None:
    with clients.traffic(stage.original):
        stage.original.stop(stage.original.choose(words[0]))


def kill(stage: Stage, words: list[str]) -> None:
    with clients.traffic(stage.original):
        stage.original.kill(stage.original.choose(words[0]))


def running_choices(stage: Stage) -> list[str]:
    return _names(stage.original.running)


def write(stage: Stage, words: list[str]) -> None:
    site = stage.serving()
    for store in words or site.ledgers:
        clients.write(site, store)


def write_choices(stage: Stage) -> list[str]:
    return ["", *stage.original.accounts]


def burst(stage: Stage, _: list[str]) -> None:
    """Fills many slots of the journal with few bytes."""
    site = stage.serving()
    store = next(iter(site.ledgers))

    clients.verify(site, store)
    for _count in range(PUTS_OF_A_BURST):
        clients.touch(site, store)


def fill(stage: Stage, _: list[str]) -> None:
    """Writes so much that every store makes checkpoints and trims its journal."""
    site = stage.serving()
    if site.program.checkpoints_early:
        total = 4 * CHECKPOINT_BYTES
    elif site.is_service:
        total = 3 * CHECKPOINT_BYTES_OF_AN_ACCOUNT
    else:
        total = CHECKPOINT_BYTES_OF_A_SERVER * 21 // 20

    checkpoints = _count_checkpoints(site)
    for store in site.ledgers:
        _write_bulk(site, store, total)

    if not site.is_service:
        for _attempt in site.bench.patience.attempts("a checkpoint is durable"):
            if _count_checkpoints(site) > checkpoints:
                break
            # The journal must also outgrow the last checkpoint, which clients may have made large.
            if site.program.checkpoints_early:
                _write_bulk(site, STORE, total)


def save(stage: Stage, _: list[str]) -> None:
    stage.saved = copies.take_snapshot(stage.original)


def rotate_key(stage: Stage, _: list[str]) -> None:
    """Does not wait for the rotation, so that the next steps meet it under way."""
    assert stage.original.keys
    keys.add_key(stage.original.keys)


def upgrade(stage: Stage, _: list[str]) -> None:
    """Replaces one process after the other, and waits until doctor is content."""
    site = stage.original
    stage.start()
    site.program = stage.bench.tools.program
    site.journal_flag = site.database

    for node in site.nodes:
        with clients.traffic(site):
            site.stop([node])
        node.program = site.program
        stage.start([node])

    # Until then, the store may depend on checkpoints that the old release kept in the archive.
    for _attempt in site.bench.patience.attempts("doctor says healthy after the upgrade"):
        if commands.warnings(site) <= ABOUT_THE_MACHINE:
            break

    # For the same reason, a dump from before is no copy of the store.
    if stage.saved and stage.saved.dump:
        stage.saved_before_upgrade, stage.saved = stage.saved, None
    elif stage.saved:
        stage.saved = replace(stage.saved, archive=None)


def _names(nodes: list[Node]) -> list[str]:
    return only_if(nodes, "all", *(node.name for node in nodes))


def _is_alone_with_a_directory(site: Site, node: Node) -> bool:
    return not any(other.directory.exists() for other in site.nodes if other is not node)


def _write_bulk(site: Site, store: str, total: int) -> None:
    """Leaves the store as small as it was, so that reading it stays cheap."""
    clients.verify(site, store)
    size = min(total // 16, LARGEST_VALUE)

    for number in range(total // size):
        clients.send(site, store, gateway.put("bulk", os.urandom(size)))
        if number % 4 == 3:
            clients.compact(site, store)

    clients.send(site, store, gateway.delete("bulk"))
    clients.compact(site, store)
    clients.touch(site, store)


def _count_checkpoints(site: Site) -> int:
    logs = [node.process.output() for node in site.nodes if node.process]
    return sum(log.count("checkpoint is durable") for log in logs)


def _can_fill_cheaply(stage: Stage) -> bool:
    return stage.original.program.checkpoints_early or stage.original.is_service


ACTIONS = [
    Action("start", start, start_choices, 8, is_safe_on_old_release=True),
    Action("stop", stop, running_choices, 4, is_safe_on_old_release=True),
    Action("kill", kill, running_choices, 4, is_safe_on_old_release=True),
    Action("write", write, write_choices, 4, is_safe_on_old_release=True),
    Action("burst", burst, lambda _: [""], 0.5),
    Action("fill", fill, lambda _: [""], 5, True, is_affordable=_can_fill_cheaply),
    Action("save", save, lambda stage: only_if(not stage.original.disaster), 2, True),
    Action("rotate key", rotate_key, lambda stage: only_if(stage.original.keys), 3, True),
    Action("upgrade", upgrade, lambda stage: only_if(stage.is_on_old_release), 8, True),
]
