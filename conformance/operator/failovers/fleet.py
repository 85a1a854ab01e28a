"""The members of a cluster, or the hosts of a service."""

import json
import shutil
import signal
import ssl
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path

from play import ports
from play.failure import Invariant, ViolationError
from play.processes import Process, Processes
from play.waiting import Patience
from play.web import Endpoint, UnansweredError

NAMES = ["one", "two"]
ACCOUNTS = ["shop", "blog"]
EXIT_CODE_AFTER_A_LOSS = 3
FINDINGS_AFTER_A_LOSS = {"account-failed", "lost-writes-kept"}
# Such a host may still forward its clients to the other, and the manual has it restarted.
REFUSAL = "lacks entries that were acknowledged"
# A host that does not use its database waits for that first, and then for the other host.
SECONDS_FOR_A_DIAGNOSIS = 20


class LossNoticedError(ViolationError):
    """A process or an account refuses to go on, which is right only if entries are lost."""

    def __init__(self, detail: str) -> None:
        super().__init__(Invariant.WORKS, detail)


@dataclass
class Node:
    name: str
    directory: Path
    client_port: int
    peer_port: int
    admin_port: int
    process: Process | None = None


class Fleet:
    def __init__(
        self,
        owner: ExitStack,
        command: list[str | Path],
        folder: Path,
        patience: Patience,
        *,
        has_hosts: bool,
    ) -> None:
        """`command` has the program, and then the flags that all processes share."""
        self._command = command
        self._folder = folder
        self._patience = patience
        self._has_hosts = has_hosts
        self._credentials: dict[str, ssl.SSLContext] = {}

        self.processes = Processes(folder, folder, patience)
        owner.callback(self.processes.close)
        self.stores = ACCOUNTS if has_hosts else ["store"]
        self.nodes: list[Node] = []
        for name in NAMES:
            client, peer, admin = (ports.reserve(owner) for _ in range(3))
            self.nodes.append(Node(name, folder / name, client, peer, admin))

    def endpoint(self, node: Node, store: str) -> Endpoint:
        return Endpoint(node.client_port, self._credentials.get(store))

    def start(self) -> None:
        """Starts the nodes that do not run, and waits until they are ready."""
        for node in self.nodes:
            if node.process:
                continue

            node.process = self.processes.spawn(node.name, self._command_of(node))
            pages = Endpoint(node.admin_port if self._has_hosts else node.client_port)
            for _ in self._patience.attempts(f"{node.name} is ready"):
                self.require_alive()
                if pages.answers("/readyz"):
                    break

    def create_accounts(self) -> None:
        for name in ACCOUNTS if self._has_hosts else []:
            folder = self._folder / name
            self._administer("account", "create", name)
            self._administer("account", "credentials", name, "--out", str(folder))

            tls = self._credentials[name] = ssl.create_default_context(cafile=folder / "ca.crt")
            tls.load_cert_chain(folder / "client.crt", folder / "client.key")

    def kill(self, nodes: list[Node], *, keeps_disks: bool) -> None:
        for node in nodes:
            if node.process:
                node.process.kill()
                node.process = None
            if not keeps_disks and node.directory.exists():
                shutil.rmtree(node.directory)

    def send(self, node: Node, number: signal.Signals) -> None:
        if node.process:
            node.process.send(number)

    def require_alive(self) -> None:
        for node in self.nodes:
            if not node.process or node.process.code is None:
                continue

            detail = f"{node.name} has ended with {node.process.code}: {node.process.last_words()}"
            if node.process.code == EXIT_CODE_AFTER_A_LOSS:
                raise LossNoticedError(detail)
            raise ViolationError(Invariant.WORKS, detail)

    def require_no_loss_noticed(self) -> None:
        """A host that has noticed a loss in one account serves none, so all are asked about."""
        self.require_alive()
        for node in self.nodes if self._has_hosts else []:
            with suppress(UnansweredError):
                admin = Endpoint(node.admin_port, timeout=SECONDS_FOR_A_DIAGNOSIS)
                for finding in json.loads(admin.get("/v1/diagnosis"))["findings"]:
                    if finding["check"] in FINDINGS_AFTER_A_LOSS or REFUSAL in finding["problem"]:
                        raise LossNoticedError(f"{node.name} reports {finding}")

    def _administer(self, *words: str) -> None:
        admin = f"--admin=http://127.0.0.1:{self.nodes[0].admin_port}"
        process = self.processes.spawn(words[1], [self._command[0], *words, admin])
        if process.wait() != 0:
            raise ViolationError(Invariant.WORKS, f"{words} fails: {process.last_words()}")

    def _command_of(self, node: Node) -> list[str | Path]:
        program, *shared = self._command
        scheme = "https" if self._has_hosts else "http"
        clients = f"{scheme}://127.0.0.1:{node.client_port}"
        peers = f"{scheme}://127.0.0.1:{node.peer_port}"
        flags = [*shared, f"--name={node.name}", f"--data-dir={node.directory}"]
        flags += [f"--listen-client-urls={clients}", f"--listen-peer-urls={peers}"]

        if self._has_hosts:
            admin = f"--listen-admin-urls=http://127.0.0.1:{node.admin_port}"
            return [program, "host", *flags, admin, "--unload-after=2s"]
        flags += [f"--advertise-client-urls={clients}", f"--initial-advertise-peer-urls={peers}"]
        return [program, *flags]
