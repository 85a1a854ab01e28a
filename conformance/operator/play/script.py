"""The text of a sequence: a line that describes the world, and then one line for each step."""

import random
from dataclasses import dataclass
from enum import StrEnum

from .failure import SetupError


class Kind(StrEnum):
    SERVER = "server"
    """One member, which begins on a file."""
    CLUSTER = "cluster"
    """Several members on PostgreSQL."""
    SERVICE = "service"
    """One host on files, or several on PostgreSQL, with two accounts."""


class Trait(StrEnum):
    ARCHIVE = "archive"
    ENCRYPTED = "encrypted"
    BUSY = "busy"
    """Clients go on working during stops, kills, moves and recoveries."""
    CONVERTED = "converted"
    """The directory was an etcd's."""
    IMPORTED = "imported"
    """The store begins with the import of a running etcd."""
    OLD = "old"
    """The processes run the old release until the step `upgrade`."""


@dataclass(frozen=True)
class World:
    """How things stand before the first step, as in `world cluster 2 archive busy`."""

    kind: Kind
    size: int
    traits: frozenset[Trait]

    @staticmethod
    def draw(chance: random.Random, kind: Kind | None, possible: set[Trait]) -> World:
        # Drawn in any case, so that --kind leaves the seeds of that kind as they are.
        drawn_kind = chance.choice(list(Kind))
        kind = kind or drawn_kind
        sizes = {Kind.SERVER: [1], Kind.CLUSTER: [2, 2, 3], Kind.SERVICE: [1, 2]}
        size = chance.choice(sizes[kind])

        odds = {
            Trait.ARCHIVE: 0.8,
            Trait.ENCRYPTED: 0.3,
            Trait.BUSY: 0.4,
            Trait.CONVERTED: 0.12 if kind is Kind.SERVER else 0,
            Trait.IMPORTED: 0.06 if kind is not Kind.SERVICE else 0,
            Trait.OLD: 0.4,
        }
        traits = {trait for trait, share in odds.items() if chance.random() < share} & possible
        if Trait.CONVERTED in traits:
            traits.discard(Trait.IMPORTED)
        return World(kind, size, frozenset(traits))

    @staticmethod
    def parse(line: str) -> World:
        try:
            keyword, kind, size, *traits = line.split()
            if keyword == "world":
                return World(Kind(kind), int(size), frozenset(map(Trait, traits)))
        except ValueError:
            pass
        raise SetupError(f"a script begins with `world KIND SIZE [TRAIT...]`, not with `{line}`")

    def __str__(self) -> str:
        traits = [trait for trait in Trait if trait in self.traits]
        return " ".join(["world", self.kind, str(self.size), *traits])


@dataclass(frozen=True)
class Script:
    world: World
    steps: tuple[str, ...]

    @staticmethod
    def parse(text: str) -> Script:
        """Blank lines are ignored, and so is whatever follows a `#`."""
        lines = (" ".join(line.partition("#")[0].split()) for line in text.splitlines())
        first, *steps = [line for line in lines if line] or [""]
        return Script(World.parse(first), tuple(steps))

    def __str__(self) -> str:
        return "\n".join([str(self.world), *self.steps])
