"""Runs a real etcd in the place of a node, to convert it, import it or go back to it."""

import signal

from . import clients, commands
from .failure import Invariant, SetupError, ViolationError
from .script import Kind
from .site import STORE, Site


def start(site: Site) -> None:
    """Starts etcd with the directory and the addresses of the site's only node."""
    program = site.bench.tools.etcd
    if not program:
        raise SetupError("etcd is not on the PATH; conformance/build-tools.sh builds it")

    (node,) = site.nodes
    members = f"{node.name}=http://127.0.0.1:{node.peer_port}"
    command = [str(program), *site.address_flags(node), "--initial-cluster", members]
    node.process = site.bench.processes.spawn("etcd", command)

    for _ in site.bench.patience.attempts("etcd is ready"):
        if node.process.code is not None:
            raise ViolationError(Invariant.WORKS, f"etcd has ended: {node.process.last_words()}")
        if site.pages(node).answers("/readyz"):
            return


def write_and_stop(site: Site) -> None:
    clients.write(site, STORE)

    (node,) = site.nodes
    assert node.process
    node.process.send(signal.SIGTERM)
    node.process.wait()
    node.process = None


def import_into(site: Site) -> None:
    """Starts the site empty, and imports an etcd. The importer is killed once while it follows."""
    source = Site(site.bench, "etcd", Kind.SERVER, site.program, None, None, None, None)
    source.ledgers = site.ledgers
    node = source.add_node("etcd")
    start(source)
    clients.write(source, STORE)

    for member in site.nodes:
        if refusal := site.start(member):
            raise ViolationError(Invariant.WORKS, f"an empty store is refused: {refusal}")

    targets = ",".join(f"127.0.0.1:{member.client_port}" for member in site.nodes)
    words = ["import", "--from", f"127.0.0.1:{node.client_port}", "--to", targets]
    follower = commands.spawn(site, words)
    for _ in site.bench.patience.attempts("the import follows etcd"):
        if follower.code is not None:
            commands.require(follower)
        if "ready for --cut-over" in follower.output():
            break

    clients.write(source, STORE)
    follower.kill()

    assert node.process
    stop = f"kill {node.process.handle.pid}"
    commands.require(commands.run(site, [*words, "--cut-over", "--stop-command", stop]))
