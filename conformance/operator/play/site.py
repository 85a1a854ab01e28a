"""A site: the processes that serve one server, cluster or service, with their flags."""

import json
import os
import signal
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from enum import StrEnum
from pathlib import Path

from .archive import Archive
from .bench import Bench
from .failure import Invariant, ViolationError
from .gateway import Write
from .ledger import Ledger, Version
from .processes import Process
from .program import Program
from .script import Kind
from .web import Endpoint

TOKEN = "prod"
CATALOGUE_TOKEN = "meridian.catalogue"
# The names of stores that are no accounts.
STORE = "store"
CATALOGUE = "catalogue"
# A process that is told to stop waits this long for an archive that is unavailable.
SECONDS_FOR_THE_ARCHIVE = 15
# What it logs if it gives up.
ARCHIVE_IS_INCOMPLETE = "the archive may lack the last entries"
# Runs a command that alone sees the folder of the first argument at the path of the second.
IN_A_CONTAINER = [
    *("unshare", "--mount", *(["--map-root-user"] if os.getuid() else [])),
    *("sh", "-c", 'mount --bind "$0" "$1" && shift && exec "$@"'),
]


class Preference(StrEnum):
    """What the operator keeps if a refusal offers a choice."""

    NEWEST = "newest"
    """What the archive or a member has."""
    PRESENT = "present"
    """What the backend has."""


@dataclass(frozen=True)
class Account:
    id: str
    tls: ssl.SSLContext
    credentials: Path
    """The folder that `account credentials` has filled."""


@dataclass(frozen=True)
class Flags:
    """The flags that all processes of a site share, and that an operator can get wrong."""

    journal: str | None
    """The name of a database. Without one, the journal is a file."""
    archive: str | None
    keys: Path | None


@dataclass
class Node:
    """A member or a host, whether it runs or not."""

    name: str
    directory: Path
    program: Program
    client_port: int
    peer_port: int
    admin_port: int
    advertised_peer_port: int

    mount_point: Path | None = None
    """Where the process sees its directory, as in a container."""
    process: Process | None = None
    """Set from its start until the operator has ended it, or has seen it end."""
    has_read: Version = 0
    """The newest version that it has served. Hosts have none."""
    remembers: Version = 0
    """The newest version of which its directory surely has a record."""
    has_saved_state: bool = False
    """It has ended because it saw the database lose entries, so a repair can keep its side."""


@dataclass
class Site:
    """The original, or a copy beside it."""

    bench: Bench
    label: str
    kind: Kind
    program: Program
    database: str | None
    """Where the store is. Without a database, it is in the directory of the only node."""
    journal_flag: str | None
    """The database that --journal names, which differs from `database` after a move."""
    archive: Archive | None
    keys: Path | None
    is_busy: bool = False

    nodes: list[Node] = field(default_factory=list)
    ledgers: dict[str, Ledger] = field(default_factory=dict)
    accounts: dict[str, Account] = field(default_factory=dict)
    unanswered: dict[str, Write] = field(default_factory=dict)
    """For each store, the put that a client has yet to repeat."""

    backends: Path | None = None
    """The file of --backends. Only a step that removes it again gives a service one."""

    has_served: bool = False
    disaster: Preference | None = None
    """Set while the operator has given the next start a reason to refuse."""
    is_succeeded: bool = False
    """The reason is only that another store has used the archive. The backend is whole."""
    overtaken_account: str | None = None
    """While `is_succeeded`, an account whose backup is known to end with a copy's write."""
    was_restored: bool = False
    """The archive has had a second writer, because the site has been restored from it."""
    generation: int = 0
    """Counts the moves and recoveries, after which earlier copies no longer fit the site."""

    @property
    def is_service(self) -> bool:
        return self.kind is Kind.SERVICE

    @property
    def running(self) -> list[Node]:
        return [node for node in self.nodes if node.process]

    @property
    def flags(self) -> Flags:
        return Flags(self.journal_flag, self.archive.url if self.archive else None, self.keys)

    @property
    def key_flag(self) -> list[str]:
        return ["--encryption-config", str(self.keys)] if self.keys else []

    @property
    def is_backed_up(self) -> bool:
        """True if the archive is in reach, and known to have a state of every store."""
        if not self.archive or not self.archive.is_mounted:
            return False
        return self.archive.marks.keys() >= self.ledgers.keys()

    def add_node(self, name: str) -> Node:
        directory = self.bench.new_path(f"{self.label}-{name}")
        client, peer, admin = (self.bench.new_port() for _ in range(3))
        node = Node(name, directory, self.program, client, peer, admin, advertised_peer_port=peer)
        self.nodes.append(node)
        return node

    def choose(self, name: str) -> list[Node]:
        """The nodes that a step's argument stands for: a name, or `all`."""
        return [node for node in self.nodes if name in (node.name, "all")]

    def endpoint(self, node: Node, store: str) -> Endpoint:
        return Endpoint(node.client_port, self.accounts[store].tls if self.is_service else None)

    def pages(self, node: Node) -> Endpoint:
        """Where the node has its probes and metrics, and a host its admin API."""
        return Endpoint(node.admin_port if self.is_service else node.client_port)

    def address_flags(self, node: Node) -> list[str]:
        """A member's name, directory and addresses, which etcd takes too."""
        return [
            *("--name", node.name, "--data-dir", str(node.directory)),
            *("--listen-client-urls", f"http://127.0.0.1:{node.client_port}"),
            *("--advertise-client-urls", f"http://127.0.0.1:{node.client_port}"),
            *("--listen-peer-urls", f"http://127.0.0.1:{node.peer_port}"),
            *("--initial-advertise-peer-urls", f"http://127.0.0.1:{node.advertised_peer_port}"),
            *("--initial-cluster-token", TOKEN),
        ]

    def arguments(self, node: Node, flags: Flags) -> list[str]:
        words = self._host_flags(node, flags) if self.is_service else self.address_flags(node)
        if flags.journal:
            words += ["--journal", self.bench.postgres.url(flags.journal)]
        if flags.archive:
            words += ["--archive", flags.archive]
        if flags.keys:
            words += ["--encryption-config", str(flags.keys)]

        # With an archive, the program has to tell a lost store from a new one without this help.
        if flags.journal and self.has_served and not self.archive:
            words += ["--initial-cluster-state", "existing"]
        return words + node.program.thresholds()

    def _host_flags(self, node: Node, flags: Flags) -> list[str]:
        words = ["host", "--name", node.name, "--data-dir", str(node.mount_point or node.directory)]
        words += ["--listen-client-urls", f"https://127.0.0.1:{node.client_port}"]
        words += ["--listen-admin-urls", f"http://127.0.0.1:{node.admin_port}"]
        if flags.journal or node.program is self.bench.tools.program:
            words += ["--listen-peer-urls", f"https://127.0.0.1:{node.peer_port}"]
        if self.backends:
            words += ["--backends", str(self.backends)]
        if self.backends or not self.is_busy:
            words += ["--unload-after", "2s"]
        return words

    def launch(self, node: Node, flags: Flags | None = None) -> Process:
        """Starts the node without waiting for it."""
        command = [str(node.program.path), *self.arguments(node, flags or self.flags)]
        if node.mount_point:
            command = [*IN_A_CONTAINER, str(node.directory), str(node.mount_point), *command]
        node.process = self.bench.processes.spawn(f"{self.label}-{node.name}", command)

        if self.archive:
            self.archive.is_claimed = False
            self.archive.has_fresh_rival = False
        return node.process

    def start(self, node: Node, flags: Flags | None = None) -> str | None:
        """Starts the node and waits until it is ready. If it refuses, returns its message."""
        process = self.launch(node, flags)

        for _ in self.bench.patience.attempts(f"{node.name} is ready or has ended"):
            if process.code is not None:
                return self.reap(node)
            if self.pages(node).answers("/readyz"):
                break

        self.has_served = True
        node.has_saved_state = False
        return None

    def reap(self, node: Node) -> str:
        """Waits until the node has ended by itself, and returns its reason."""
        assert node.process
        code = node.process.wait()
        reason = _reason(node.process)
        node.process = None

        self.bench.processes.note(f"  {node.name} has ended with exit code {code}: {reason}")
        if code not in (1, 3):
            raise ViolationError(Invariant.WORKS, f"{node.name} ends with code {code}: {reason}")
        return reason

    def require_alive(self) -> None:
        for node in self.nodes:
            if node.process and node.process.code is not None:
                detail = f"{node.name} of the {self.label} has ended: {self.reap(node)}"
                raise ViolationError(Invariant.WORKS, detail)

    def stop(self, nodes: list[Node] | None = None) -> None:
        """Stops these nodes, or all, one after the other with SIGTERM."""
        for node in nodes or self.nodes:
            if not node.process:
                continue

            node.process.send(signal.SIGTERM)
            code = node.process.wait(SECONDS_FOR_THE_ARCHIVE)
            if code != 0:
                detail = f"{node.name} stops with code {code}: {_reason(node.process)}"
                raise ViolationError(Invariant.WORKS, detail)

            is_archived = ARCHIVE_IS_INCOMPLETE not in node.process.output()
            node.process = None
            node.remembers = node.has_read
            self._note_backup_after_stop(is_archived=is_archived)

    def _note_backup_after_stop(self, *, is_archived: bool) -> None:
        """A planned stop of the last process leaves a complete backup, unless its log denies it."""
        if not self.archive:
            return

        self.archive.is_followed &= is_archived
        if self.archive.is_followed and not self.running:
            for store, ledger in self.ledgers.items():
                mark = self.archive.marks[store]
                self.archive.marks[store] = replace(mark, version=min(ledger.held))

    def kill(self, nodes: list[Node] | None = None) -> None:
        for node in nodes or self.nodes:
            if not node.process:
                continue

            node.process.kill()
            node.process = None
            node.remembers = 0
            if self.archive:
                self.archive.is_followed = False

    def empty_directory(self, node: Node) -> Path:
        """Takes a stopped node's directory away, and returns where it is now."""
        node.has_read = node.remembers = 0
        node.has_saved_state = False
        return self.bench.set_aside(node.directory)

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """Suspends all processes, so that a copy of files is an atomic snapshot."""
        processes = [node.process for node in self.nodes if node.process]
        try:
            for process in processes:
                process.freeze()
            yield
        finally:
            for process in processes:
                process.send(signal.SIGCONT)


def logged_errors(process: Process) -> list[str]:
    """The field `error` of each line of the log that has one."""
    errors = []
    for line in process.output().splitlines():
        if line.startswith("{") and line.endswith("}") and '"error":' in line:
            errors.append(str(json.loads(line).get("error", "")))
    return errors


def _reason(process: Process) -> str:
    errors = logged_errors(process)
    return errors[-1] if errors else process.last_words()
