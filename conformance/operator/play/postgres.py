"""The one PostgreSQL server of a run, and the databases that a sequence makes in it."""

import itertools
import os
import re
import shlex
import shutil
import signal
import subprocess
from collections.abc import Collection
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

from . import ports
from .failure import SetupError
from .processes import Command, environment
from .waiting import Patience

USER = "postgres"
SETTINGS = [
    "listen_addresses=127.0.0.1",
    "unix_socket_directories=",
    "fsync=off",
    "max_connections=500",
    "shared_buffers=32MB",
]
# Meridian refuses a server without fsync unless the address vouches for its storage.
PARAMETERS = "sslmode=disable&durability=storage"
ADDRESS = re.compile(r"""['"]?(postgres://[^\s'"?]+)(\?[^\s'"]*)?['"]?""")


def with_parameters(command: str) -> str:
    """Completes the addresses in a printed shell command, which lack their parameters."""
    return ADDRESS.sub(lambda found: shlex.quote(f"{found[1]}?{PARAMETERS}"), command)


class Postgres:
    """A throwaway server on loopback, which ends when `owner` closes."""

    def __init__(self, owner: ExitStack, patience: Patience) -> None:
        self._programs = find_programs()
        self._port = ports.reserve(owner)
        self._numbers = itertools.count(1)

        folder = Path(owner.enter_context(TemporaryDirectory(prefix="operator-postgres-")))
        launcher: list[str | Path] = ["setpriv", "--pdeathsig", "QUIT"]
        if os.getuid() == 0:
            shutil.chown(folder, USER)
            launcher += [f"--reuid={USER}", f"--regid={USER}", "--clear-groups"]

        data = folder / "data"
        initdb = self._programs / "initdb"
        run([*launcher, initdb, "-D", data, "-U", USER, "-A", "trust", "--no-sync"])

        settings = [f"--{setting}" for setting in [*SETTINGS, f"port={self._port}"]]
        server = subprocess.Popen(
            [*launcher, self._programs / "postgres", "-D", data, *settings],
            stderr=owner.enter_context((folder / "log").open("wb")),
            cwd="/",
            env=environment(),
            process_group=0,
        )
        owner.callback(server.wait)
        owner.callback(server.send_signal, signal.SIGQUIT)

        for _ in patience.attempts("PostgreSQL takes connections"):
            if server.poll() is not None:
                raise SetupError(f"PostgreSQL has ended: {(folder / 'log').read_text()}")
            if subprocess.call([*self._client("pg_isready", "postgres"), "--quiet"]) == 0:
                break

    def url(self, database: str) -> str:
        return f"postgres://{USER}@127.0.0.1:{self._port}/{database}?{PARAMETERS}"

    def create(self, owner: ExitStack, dump: Path | None = None) -> str:
        """Makes a database, which is dropped when `owner` closes, and returns its name."""
        name = f"db{next(self._numbers)}"
        self.sql("postgres", f"CREATE DATABASE {name} TEMPLATE template0")
        owner.callback(self.sql, "postgres", _drop(name))

        if dump:
            run([*self._client("pg_restore", name), "--exit-on-error", dump])
        return name

    def replace(self, database: str, by: str) -> None:
        """Drops `database`, whoever is connected, and gives its name to the other one."""
        self.sql("postgres", _drop(database), f"ALTER DATABASE {by} RENAME TO {database}")

    def dump(self, database: str, to: Path) -> None:
        options = ["--format=custom", "--compress=0", "--no-sync", f"--file={to}"]
        run([*self._client("pg_dump", database), *options])

    def refill(self, database: str, dump: Path, keeping: Collection[str]) -> None:
        """Gives the tables the rows of `dump`. To a client it is still the same database.

        The tables in `keeping` also keep their present rows, where the dump has none of that key.
        """
        tables = self._tables(database)
        saving = [f"CREATE TABLE kept_{table} AS TABLE {table}" for table in keeping]
        self.sql(database, *saving, *(f"DELETE FROM {table}" for table in tables))

        run([*self._client("pg_restore", database), "--exit-on-error", "--data-only", dump])
        for table in keeping:
            merge = f"INSERT INTO {table} TABLE kept_{table} ON CONFLICT DO NOTHING"
            self.sql(database, merge, f"DROP TABLE kept_{table}")

    def digests(self, database: str) -> dict[str, str]:
        """A checksum of the rows of each table."""
        digest = "md5(coalesce(string_agg(md5(t::text), '' ORDER BY md5(t::text)), ''))"
        tables = self._tables(database)
        queries = [f"SELECT {digest} FROM {table} t" for table in tables]
        return (
            dict(zip(tables, self.sql(database, *queries).split(), strict=True)) if tables else {}
        )

    def _tables(self, database: str) -> list[str]:
        query = "SELECT tablename FROM pg_tables WHERE schemaname = 'public'"
        return self.sql(database, query).split()

    def sql(self, database: str, *statements: str) -> str:
        options = ["--no-psqlrc", "--tuples-only", "--set=ON_ERROR_STOP=1"]
        options += [f"--command={statement}" for statement in statements]
        return run([*self._client("psql", database), *options])

    def _client(self, program: str, database: str) -> Command:
        address = f"postgres://{USER}@127.0.0.1:{self._port}/{database}?sslmode=disable"
        return [self._programs / program, f"--dbname={address}"]


def _drop(database: str) -> str:
    return f"DROP DATABASE IF EXISTS {database} WITH (FORCE)"


def run(command: Command) -> str:
    done = subprocess.run(command, capture_output=True, text=True, cwd="/", env=environment())
    if done.returncode != 0:
        raise SetupError(f"{shlex.join(map(str, command))} has failed: {done.stderr}")
    return done.stdout


def find_programs() -> Path:
    if named := os.environ.get("POSTGRES_BIN"):
        return Path(named).resolve()

    folders = [initdb.parent for initdb in Path("/usr/lib/postgresql").glob("*/bin/initdb")]
    if not folders:
        raise SetupError("PostgreSQL is not installed; POSTGRES_BIN can name its programs' folder")
    return max(folders, key=lambda folder: float(folder.parent.name))
