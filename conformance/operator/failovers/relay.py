"""The one address of a managed database, which leads to whichever server is its primary."""

import socket
import threading
from contextlib import ExitStack, suppress

from play import ports


class Relay:
    """Each connection goes to the port that is `target` when it arrives."""

    def __init__(self, owner: ExitStack, target: int) -> None:
        self.port = ports.reserve(owner)
        self.target = target
        self._listener = owner.enter_context(socket.create_server(("127.0.0.1", self.port)))
        owner.callback(self._listener.shutdown, socket.SHUT_RDWR)
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                threading.Thread(target=self._serve, args=[client], daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        with suppress(OSError), client, socket.create_connection(("127.0.0.1", self.target)) as to:
            back = threading.Thread(target=_copy, args=[to, client], daemon=True)
            back.start()
            _copy(client, to)
            back.join()


def _copy(source: socket.socket, sink: socket.socket) -> None:
    with suppress(OSError):
        sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(1 << 16):
            sink.sendall(data)
    with suppress(OSError):
        sink.shutdown(socket.SHUT_WR)
