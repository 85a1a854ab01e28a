"""A primary and its replicas, and what their administrator does to them."""

import itertools
import os
import shutil
from contextlib import ExitStack
from pathlib import Path

from play import ports
from play.postgres import USER
from play.waiting import Patience

from .relay import Relay
from .server import DATABASE, Server
from .world import Replication, Withheld, World

ROLE = "meridian"


class Database:
    """The processes' address has one port more than the replicas need, for a former primary."""

    def __init__(
        self, owner: ExitStack, world: World, programs: Path, folder: Path, patience: Patience
    ) -> None:
        self._owner = owner
        self._world = world
        self._programs = programs
        self._patience = patience
        self._numbers = itertools.count(1)
        self._ports = [ports.reserve(owner) for _ in range(len(world.replicas) + 2)]

        self._folder = folder
        folder.mkdir()
        if os.getuid() == 0:
            shutil.chown(folder, USER)

        self.primary = self._create(self._ports[0])
        self.replicas: list[tuple[Replication, Server]] = []
        self._former: Server | None = None
        self._relay = Relay(owner, self.primary.port) if world.has_one_address else None

    @property
    def url(self) -> str:
        listed = [self._relay.port] if self._relay else self._ports
        servers = ",".join(f"127.0.0.1:{port}" for port in listed)
        parameters = f"sslmode=disable&durability={self._world.durability}"
        return f"postgres://{ROLE}@{servers}/{DATABASE}?{parameters}"

    def is_needed(self, replica: Server) -> bool:
        """True if commits would wait for ever without it."""
        awaited = [server for kind, server in self.replicas if kind is Replication.SYNCHRONOUS]
        return awaited == [replica]

    def passes_for_former_primary(self, replica: Server) -> bool:
        """True if all that the processes may ask shows it as an earlier timeline of the primary."""
        if self._world.withheld != {Withheld.SYSTEM}:
            return False

        is_alike = replica.identify_tables() == self.primary.identify_tables()
        return is_alike and replica.read_timeline() < self.primary.read_timeline()

    def add_standbys(self) -> None:
        """They are made before the primary waits for any, so that none inherits that setting."""
        for kind in self._world.replicas:
            if kind is not Replication.LOGICAL:
                standby = self._server(self._free_port())
                standby.copy_from(self.primary)
                standby.start()
                self.replicas.append((kind, standby))

        awaited = [server.name for kind, server in self.replicas if kind is Replication.SYNCHRONOUS]
        if awaited:
            self.primary.configure("synchronous_standby_names", f"ANY 1 ({', '.join(awaited)})")
        streaming = "FROM pg_stat_replication WHERE state = 'streaming'"
        self.primary.until(f"SELECT count(*) = {len(self.replicas)} {streaming}")

    def add_logical_replica(self) -> None:
        """As in the manual, it gets a port of the address only once it has subscribed."""
        if Replication.LOGICAL not in self._world.replicas:
            return

        replica = self._create(ports.reserve(self._owner))
        replica.copy_tables_from(self.primary)
        self.primary.sql(f"CREATE PUBLICATION {replica.name} FOR ALL TABLES")
        source = f"'{self.primary.conninfo} dbname={DATABASE}' PUBLICATION {replica.name}"
        replica.sql(f"CREATE SUBSCRIPTION {replica.name} CONNECTION {source}")
        replica.until("SELECT bool_and(srsubstate IN ('r', 's')) FROM pg_subscription_rel")

        replica.shut_down()
        replica.port = self._free_port()
        replica.start()
        self.replicas.append((Replication.LOGICAL, replica))

    def remove_replicas(self) -> None:
        self.primary.configure("synchronous_standby_names", "")
        for _, replica in self.replicas:
            replica.crash()
        self.replicas.clear()

        self.primary.until("SELECT count(*) = 0 FROM pg_replication_slots WHERE active")
        self.primary.sql("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")

    def await_replica(self, replica: Server) -> None:
        """Returns when it has all that the primary has now."""
        end = self.primary.sql("SELECT pg_current_wal_flush_lsn()")
        sender = f"FROM pg_stat_replication WHERE application_name = '{replica.name}'"
        self.primary.until(f"SELECT replay_lsn >= '{end}' {sender}")

    def cut_off(self, standby: Server) -> None:
        self.await_replica(standby)
        standby.configure("primary_conninfo", "")
        standby.until("SELECT count(*) = 0 FROM pg_stat_wal_receiver")

    def make_writable(self, replica: Server) -> None:
        if (Replication.LOGICAL, replica) not in self.replicas:
            replica.promote()
            return

        subscription = f"SUBSCRIPTION {replica.name}"
        detach = [f"ALTER {subscription} DISABLE", f"ALTER {subscription} SET (slot_name = NONE)"]
        replica.sql(*detach, f"DROP {subscription}")

    def replace_primary(self, by: Server) -> None:
        """The old primary must be down. The other replicas are made anew."""
        self.make_writable(by)
        self.replicas = [(kind, server) for kind, server in self.replicas if server is not by]
        self._former, self.primary = self.primary, by
        if self._relay:
            self._relay.target = by.port

        self.remove_replicas()
        self.add_standbys()

    def start_former_primary(self) -> Server:
        assert self._former
        self._former.start()
        return self._former

    def _free_port(self) -> int:
        servers = [self.primary, self._former, *(server for _, server in self.replicas)]
        taken = {server.port for server in servers if server}
        return next(port for port in self._ports if port not in taken)

    def _server(self, port: int) -> Server:
        folder = self._folder / f"pg{next(self._numbers)}"
        server = Server(self._programs, self._patience, folder, port)
        self._owner.callback(server.crash)
        return server

    def _create(self, port: int) -> Server:
        server = self._server(port)
        server.initialise()
        server.start()

        server.sql(
            f"CREATE ROLE {ROLE} LOGIN IN ROLE pg_read_all_stats",
            f"CREATE DATABASE {DATABASE} OWNER {ROLE}",
            database="postgres",
        )
        for function in self._world.withheld:
            server.sql(f"REVOKE EXECUTE ON FUNCTION {function} FROM PUBLIC")
        return server
