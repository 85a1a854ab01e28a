"""Everything that the steps of a sequence act on."""

from dataclasses import dataclass

from . import recovery
from .bench import Bench
from .copies import Snapshot
from .script import World
from .site import Node, Site


@dataclass
class Stage:
    bench: Bench
    world: World
    original: Site
    saved: Snapshot | None = None
    saved_before_upgrade: Snapshot | None = None
    """Only a copy may use it, and only with the old release."""
    copy: Site | None = None
    """The copy or drill that runs beside the original."""
    sealed_database: str | None = None
    """The database that the store has last moved away from."""

    @property
    def has_rival(self) -> bool:
        """True while a copy runs with the original's own archive."""
        archive = self.original.archive
        other = self.copy.archive if self.copy else None
        return bool(archive and other and archive.folder == other.folder)

    @property
    def is_on_old_release(self) -> bool:
        return self.original.program is not self.bench.tools.program

    @property
    def is_calm_service(self) -> bool:
        """True for an upgraded service that has lost nothing, and can write to its archive."""
        site = self.original
        can_archive = not site.archive or (site.archive.is_mounted and not self.has_rival)
        return site.is_service and can_archive and not (site.disaster or self.is_on_old_release)

    def start(self, nodes: list[Node] | None = None) -> None:
        if self.original.disaster:
            self.discard_rival()
        recovery.serve(self.original, nodes)

    def serving(self) -> Site:
        """The original, which is started first unless some of it serves."""
        if self.original.disaster or not self.original.running:
            self.start()
        return self.original

    def discard_copy(self) -> None:
        if self.copy:
            self.copy.kill()
            self.copy = None

    def discard_rival(self) -> None:
        if self.has_rival:
            self.discard_copy()
