"""One PostgreSQL server, with a folder and a port of its own."""

import os
import signal
import subprocess
from dataclasses import dataclass, field
from pathlib import Path

from play.postgres import USER, run
from play.processes import Command, environment
from play.waiting import Patience

DATABASE = "meridian"
SETTINGS = [
    "listen_addresses=127.0.0.1",
    "unix_socket_directories=",
    "shared_buffers=16MB",
    "max_connections=200",
    "wal_level=logical",
    "wal_keep_size=64MB",
]


@dataclass
class Server:
    programs: Path
    patience: Patience
    folder: Path
    """Its name is the server's, under which it follows a primary. No other server gets it."""
    port: int
    _process: subprocess.Popen[bytes] | None = field(default=None, init=False)

    @property
    def name(self) -> str:
        return self.folder.name

    def initialise(self) -> None:
        options = ["-U", USER, "-A", "trust", "--no-sync", "--wal-segsize=1"]
        run(self._command("initdb", "-D", self.folder, *options))

    def copy_from(self, primary: Server) -> None:
        source = f"{primary.conninfo} application_name={self.name}"
        options = ["--checkpoint=fast", "--write-recovery-conf", "--no-sync"]
        run(self._command("pg_basebackup", "-D", self.folder, "-d", source, *options))

    @property
    def conninfo(self) -> str:
        return f"host=127.0.0.1 port={self.port} user={USER} sslmode=disable"

    def start(self) -> None:
        settings = [f"--{setting}" for setting in [*SETTINGS, f"port={self.port}"]]
        with self.folder.with_suffix(".log").open("ab") as log:
            command = self._command("postgres", "-D", self.folder, *settings)
            self._process = subprocess.Popen(command, stderr=log, cwd="/", env=environment())

        is_ready: Command = [self.programs / "pg_isready", "--quiet", "-d", self.conninfo]
        for _ in self.patience.attempts(f"{self.name} takes connections"):
            if subprocess.call(is_ready) == 0:
                return

    def shut_down(self) -> None:
        self._end(signal.SIGINT)

    def crash(self) -> None:
        self._end(signal.SIGQUIT)

    def promote(self) -> None:
        self.sql("SELECT pg_promote()")

    def configure(self, setting: str, value: str) -> None:
        self.sql(f"ALTER SYSTEM SET {setting} = '{value}'", "SELECT pg_reload_conf()")

    def sql(self, *statements: str, database: str = DATABASE) -> str:
        options = ["--no-psqlrc", "--tuples-only", "--quiet", "--set=ON_ERROR_STOP=1"]
        options += [f"--command={statement}" for statement in statements]
        address = f"{self.conninfo} dbname={database}"
        return run([self.programs / "psql", "-d", address, *options]).strip()

    def until(self, question: str) -> None:
        for _ in self.patience.attempts(f"{self.name} answers true to: {question}"):
            if self.sql(question) == "t":
                return

    def identify_tables(self) -> str:
        """The OIDs of the database and of the journal's table."""
        database = "FROM pg_database WHERE datname = current_database()"
        return self.sql(f"SELECT oid, 'meridian_journal'::regclass::oid {database}")

    def read_timeline(self) -> int:
        """It must not be a standby."""
        return int(self.sql("SELECT substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)"), 16)

    def copy_tables_from(self, primary: Server) -> None:
        dump = self.folder.with_suffix(".dump")
        source = f"{primary.conninfo} dbname={DATABASE}"
        run([self.programs / "pg_dump", "-d", source, "--schema-only", "-Fc", "-f", dump])
        run([self.programs / "pg_restore", "-d", f"{self.conninfo} dbname={DATABASE}", dump])

    def _end(self, number: signal.Signals) -> None:
        if self._process:
            self._process.send_signal(number)
            self._process.wait(self.patience.seconds)
            self._process = None

    def _command(self, program: str, *arguments: str | Path) -> Command:
        user = [f"--reuid={USER}", f"--regid={USER}", "--clear-groups"] if os.getuid() == 0 else []
        return ["setpriv", "--pdeathsig", "QUIT", *user, self.programs / program, *arguments]
