"""The events in a database's life. Each begins and ends with all processes serving."""

import random
import signal
import time
from collections.abc import Callable
from dataclasses import dataclass

from .database import Database
from .fleet import Fleet, LossNoticedError
from .history import Clients
from .server import Server
from .world import Replication, World

# Each process looks at the registry and the standbys this often. Until then it is no witness.
SECONDS_BETWEEN_HEARTBEATS = 6
# A successor may lack 16 s of heartbeats. A drill is plain once the primary has a later one.
SECONDS_UNTIL_A_DRILL_IS_PLAIN = 17 + SECONDS_BETWEEN_HEARTBEATS
# A leader records a change of the database only after its timeline has begun. If it dies in
# between, the next leader must begin another.
SECONDS_UNTIL_A_CHANGE_IS_RECORDED = 3


@dataclass(frozen=True)
class Life:
    world: World
    database: Database
    fleet: Fleet
    clients: Clients
    chance: random.Random
    say: Callable[[str], None]
    """Notes what has been drawn."""

    def draws(self, what: str) -> bool:
        is_drawn = self.chance.random() < 0.5
        if is_drawn:
            self.say(f"  {what}")
        return is_drawn

    def pick(self, replicas: list[tuple[Replication, Server]]) -> tuple[Replication, Server]:
        kind, replica = self.chance.choice(replicas)
        self.say(f"  with the {kind} replica {replica.name}")
        return kind, replica


def restart_database(life: Life) -> None:
    time.sleep(SECONDS_BETWEEN_HEARTBEATS)
    with life.clients.without_timeline():
        life.database.primary.shut_down()
        life.database.primary.start()


def restart_processes(life: Life) -> None:
    nodes = life.fleet.nodes if life.draws("all of them") else life.fleet.nodes[:1]
    time.sleep(SECONDS_UNTIL_A_CHANGE_IS_RECORDED)
    with life.clients.without_timeline():
        life.fleet.kill(nodes, keeps_disks=not life.draws("without their disks"))
        life.fleet.start()


def reboot(life: Life) -> None:
    life.fleet.kill(life.fleet.nodes, keeps_disks=not life.draws("without their disks"))
    life.database.primary.crash()
    life.database.primary.start()
    life.fleet.start()
    life.clients.use_all()


def switch_over(life: Life) -> None:
    """To a logical replica, this is the manual's major upgrade."""
    database = life.database
    kind, replica = life.pick(database.replicas)
    time.sleep(SECONDS_BETWEEN_HEARTBEATS)

    if kind is Replication.LOGICAL and database.passes_for_former_primary(replica):
        life.say("  which passes for a former primary, so the processes are restarted")
        _give_way(life, kind, replica)
        life.fleet.kill(life.fleet.nodes, keeps_disks=True)
        life.fleet.start()
        life.clients.use_all()
    else:
        with life.clients.without_timeline():
            _give_way(life, kind, replica)
    _finish_change(life)


def _give_way(life: Life, kind: Replication, replica: Server) -> None:
    database = life.database
    if kind is Replication.LOGICAL or life.draws("after a time of read-only"):
        database.primary.configure("default_transaction_read_only", "on")
        time.sleep(SECONDS_BETWEEN_HEARTBEATS)
    database.await_replica(replica)
    database.primary.shut_down()
    database.replace_primary(replica)


def fail_over(life: Life) -> None:
    database, fleet = life.database, life.fleet
    _, standby = life.pick([it for it in database.replicas if it[0] is not Replication.LOGICAL])
    near, far = fleet.nodes

    if not database.is_needed(standby) and life.draws("which lacks the last writes"):
        if life.draws("of which one process has not heard"):
            fleet.send(far, signal.SIGSTOP)
        database.cut_off(standby)
        for store in fleet.stores:
            life.clients.write(near, store, may_be_lost=True)
    else:
        database.await_replica(standby)

    keeps_disks = not life.draws("processes that die lose their disks")
    dying = [node for node in fleet.nodes if life.draws(f"{node.name} dies with the primary")]
    fleet.kill(dying, keeps_disks=keeps_disks)
    database.primary.crash()
    database.replace_primary(standby)
    fleet.send(far, signal.SIGCONT)

    # Even a standby that follows may lack a last entry of the processes' own. Without their disks,
    # only the database's account of itself keeps them from giving a revision out again.
    try:
        # Those that are left must not need the others.
        life.clients.use_all([node for node in fleet.nodes if node not in dying])
        fleet.start()
        life.clients.use_all()
        fleet.require_no_loss_noticed()
    except LossNoticedError:
        life.say("  a loss is noticed, and all start again without their disks")
        fleet.kill(fleet.nodes, keeps_disks=False)
        fleet.start()
        life.clients.use_all()
    _finish_change(life)


def drill(life: Life) -> None:
    """A replica takes writes while the primary goes on, and nobody may use it."""
    database = life.database
    _, replica = life.pick([it for it in database.replicas if not database.is_needed(it[1])])
    with life.clients.without_timeline():
        database.make_writable(replica)
        time.sleep(SECONDS_UNTIL_A_DRILL_IS_PLAIN)

    _disturb(life)
    # The writes must be in the primary, which is the only server from here on.
    with life.clients.without_timeline():
        database.remove_replicas()
        database.add_standbys()
    database.add_logical_replica()


def _finish_change(life: Life) -> None:
    life.database.add_logical_replica()
    if life.draws("the old primary returns"):
        former = life.database.start_former_primary()
        _disturb(life)
        with life.clients.without_timeline():
            former.crash()


def _disturb(life: Life) -> None:
    """Makes the processes look for a server."""
    step = life.chance.choice([restart_database, restart_processes])
    life.say(f"  {step.__name__}")
    step(life)


STEPS = [restart_database, restart_processes, reboot, switch_over, fail_over, drill]
WEIGHTS = [1, 1, 1, 3, 5, 2]
