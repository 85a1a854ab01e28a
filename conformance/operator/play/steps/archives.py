"""What happens to the archive. None of it may harm the store."""

from .. import backups, copies
from ..archive import Archive
from ..stage import Stage
from .action import Action, only_if


def wait_for(stage: Stage, _: list[str]) -> None:
    backups.catch_up(stage.serving())


def unmount(stage: Stage, _: list[str]) -> None:
    stage.discard_rival()
    _archive(stage).unmount(stage.bench)


def mount(stage: Stage, _: list[str]) -> None:
    _archive(stage).mount(stage.bench)


def lose(stage: Stage, _: list[str]) -> None:
    """An empty volume takes the place of the archive's."""
    stage.discard_rival()
    archive = _archive(stage)

    archive.swap(stage.bench, Archive.create(stage.bench).folder)
    archive.forget()
    archive.is_blank = True


def lose_owner(stage: Stage, _: list[str]) -> None:
    """Deletes the small objects that say whose archive it is, and leaves the backups."""
    stage.original.stop()
    for owner in _archive(stage).folder.glob("*/owner"):
        owner.unlink()


def put_back(stage: Stage, _: list[str]) -> None:
    """Goes back to the saved archive, while the store is stopped."""
    assert stage.saved and stage.saved.archive
    stage.discard_rival()
    stage.original.stop()

    old = copies.copy_archive(stage.original, stage.saved.archive)
    archive = _archive(stage)
    archive.swap(stage.bench, old.folder)
    archive.marks = old.marks


def put_back_choices(stage: Stage) -> list[str]:
    saved = stage.saved
    if not saved or not saved.archive or not _is_at_hand(stage):
        return []

    is_same_archive = saved.archive_folder == _archive(stage).folder
    return only_if(is_same_archive and saved.generation == stage.original.generation)


def change(stage: Stage, _: list[str]) -> None:
    archive = Archive.create(stage.bench)
    archive.is_blank = True
    _restart_with(stage, archive)


def drop(stage: Stage, _: list[str]) -> None:
    _restart_with(stage, None)


def _restart_with(stage: Stage, archive: Archive | None) -> None:
    """Changes --archive on one process after the other."""
    stage.discard_rival()
    site = stage.original
    stage.start()
    site.archive = archive

    for node in site.nodes:
        site.stop([node])
        stage.start([node])


def _archive(stage: Stage) -> Archive:
    assert stage.original.archive
    return stage.original.archive


def _is_at_hand(stage: Stage) -> bool:
    """True if the archive is mounted, and no recovery depends on it."""
    site = stage.original
    return bool(site.archive and site.archive.is_mounted and not site.disaster)


def _if_at_hand(stage: Stage) -> list[str]:
    return only_if(_is_at_hand(stage))


def _if_in_use(stage: Stage) -> list[str]:
    """A store that has not begun its archive yet cannot know a mount point from the volume."""
    return only_if(_is_at_hand(stage) and stage.original.is_backed_up)


def _if_unmounted(stage: Stage) -> list[str]:
    return only_if(stage.original.archive and not stage.original.archive.is_mounted)


ACTIONS = [
    Action("await archive", wait_for, _if_at_hand, 3, is_safe_on_old_release=True),
    Action("unmount archive", unmount, _if_in_use, 1.5),
    Action("mount archive", mount, _if_unmounted, 12),
    Action("lose archive", lose, _if_at_hand, 1.5),
    Action("lose owner", lose_owner, _if_in_use, 0.4),
    Action("put-back archive", put_back, put_back_choices, 1.5),
    Action("change archive", change, lambda stage: only_if(not _if_unmounted(stage)), 1),
    Action("drop archive", drop, _if_at_hand, 0.7),
]
