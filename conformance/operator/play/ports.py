"""Reserves ports as conformance/harness/process/ports.go does, so that both can run at once."""

import fcntl
import os
import random
import socket
import tempfile
from contextlib import ExitStack
from pathlib import Path

from .failure import SetupError

# Below the ports of outgoing connections, so a server that was killed finds its own free again.
PORTS = range(20_000, 32_000)
TRIES = 1_000


def reserve(owner: ExitStack) -> int:
    """Returns an unused port, which no other test of this machine takes until `owner` closes."""
    folder = Path(tempfile.gettempdir()) / "judge-ports"
    folder.mkdir(exist_ok=True)

    for port in random.sample(PORTS, TRIES):
        lock = os.open(folder / str(port), os.O_CREAT | os.O_RDWR, 0o666)
        try:
            # The lock comes first, or the probe could take the port from another test's server.
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            with socket.socket() as probe:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                probe.bind(("127.0.0.1", port))
        except OSError:
            os.close(lock)
            continue

        owner.callback(os.close, lock)
        return port

    raise SetupError("no port is free")
