"""An archive's folder, and what the operator knows of its content."""

from dataclasses import dataclass, field
from pathlib import Path

from .bench import Bench
from .ledger import Version


@dataclass(frozen=True)
class Mark:
    """How far the backup of one store is known to go. It may well go further."""

    version: Version
    revision: int
    """A revision in the store's own timeline, by which that is told from a rival's."""


@dataclass
class Archive:
    folder: Path
    marks: dict[str, Mark] = field(default_factory=dict)

    unmounted_at: Path | None = None
    """Where the content is while `folder` is only an empty mount point."""
    is_replaced: bool = False
    """Backups were destroyed, so the operator may be asked to create their folders again."""
    is_blank: bool = False
    """It has begun empty since it was last seen up to date, so any backup in it is the site's."""
    is_followed: bool = False
    """Since it was last seen up to date, no writer was killed or has been without it."""
    is_claimed: bool = False
    """Since the last start of a process, a write has been seen to arrive."""
    may_be_forked: bool = False
    """Another history may be in it, so a command may ask for --timeline."""
    has_fresh_rival: bool = False
    """A restored store has written to it beside the processes that run now."""

    @staticmethod
    def create(bench: Bench) -> Archive:
        folder = bench.new_path("archive")
        folder.mkdir()
        return Archive(folder)

    @property
    def url(self) -> str:
        return f"file://{self.folder}"

    @property
    def is_mounted(self) -> bool:
        return self.unmounted_at is None

    def seen_by_another_site(self) -> Archive:
        """The same folder, without what is known of it, because that is about the original."""
        return Archive(self.folder, may_be_forked=True)

    def unmount(self, bench: Bench) -> None:
        self.unmounted_at = self.swap(bench, Archive.create(bench).folder)

    def mount(self, bench: Bench) -> None:
        """Hides whatever was written into the mount point, as a real mount does."""
        if self.unmounted_at:
            self.swap(bench, self.unmounted_at)
            self.unmounted_at = None

    def swap(self, bench: Bench, content: Path) -> Path:
        """Puts `content` in the folder's place, and returns where the former content is."""
        former = bench.set_aside(self.folder)
        content.rename(self.folder)

        self.is_followed = False
        self.is_claimed = False
        self.has_fresh_rival = False
        return former

    def forget(self) -> None:
        """Records that nothing in it can be counted on any more."""
        self.marks = {}
        self.is_replaced = True
        self.is_blank = False
        self.is_followed = False
