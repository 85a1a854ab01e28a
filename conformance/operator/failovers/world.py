"""What a seed draws before the first step."""

import random
from dataclasses import dataclass
from enum import StrEnum


class Replication(StrEnum):
    SYNCHRONOUS = "synchronous"
    ASYNCHRONOUS = "asynchronous"
    LOGICAL = "logical"


class Withheld(StrEnum):
    """The functions that a managed service may keep from its customers."""

    TIMELINE = "pg_current_wal_lsn"
    SYSTEM = "pg_control_system"


@dataclass(frozen=True)
class World:
    replicas: tuple[Replication, ...]
    has_one_address: bool
    """The processes know one endpoint, which the operator points at each new primary."""
    durability: str
    withheld: frozenset[Withheld]
    has_hosts: bool

    @staticmethod
    def draw(chance: random.Random) -> World:
        physical = chance.choice([Replication.SYNCHRONOUS, Replication.ASYNCHRONOUS])
        replicas = (physical, chance.choice(list(Replication)))
        durabilities = ["detect", "storage"]
        if Replication.SYNCHRONOUS in replicas:
            durabilities.append("standby")

        return World(
            replicas,
            has_one_address=chance.random() < 0.35,
            durability=chance.choice(durabilities),
            withheld=frozenset(it for it in Withheld if chance.random() < 0.25),
            has_hosts=chance.random() < 0.5,
        )

    def __str__(self) -> str:
        words = [
            "hosts" if self.has_hosts else "members",
            " and ".join(self.replicas),
            "one address" if self.has_one_address else "many addresses",
            f"durability={self.durability}",
            *(f"no {function}" for function in sorted(self.withheld)),
        ]
        return ", ".join(words)
