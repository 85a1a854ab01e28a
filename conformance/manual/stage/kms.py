"""A KMS v2 plugin for recover.md, on missing keys: kms.py SOCKET. It keeps nothing secret.

It speaks just enough HTTP/2 for Meridian, which makes one call on each connection. Headers are not
decoded, because the fields of a request tell its method.
"""

import socketserver
import sys
from pathlib import Path

PREFACE_BYTES = 24
DATA, HEADERS, SETTINGS = 0, 1, 4
END_STREAM, ACKNOWLEDGE, END_HEADERS = 1, 1, 4
STATUS_200 = b"\x88"
GRPC_STATUS_0 = b"\x00\x0bgrpc-status\x010"
KEY_ID = b"master-key"


def respond(request: bytes) -> bytes:
    fields = decode(request)
    if not fields:  # Status
        return encode(b"v2", b"ok", KEY_ID)
    if 3 in fields:  # Decrypt, which alone names a key
        return encode(fields[1][::-1])
    return encode(fields[1][::-1], KEY_ID)  # Encrypt


def decode(message: bytes) -> dict[int, bytes]:
    """Reads a protobuf message whose fields are strings of less than 128 bytes."""
    fields = {}
    while message:
        end = 2 + message[1]
        fields[message[0] >> 3] = message[2:end]
        message = message[end:]
    return fields


def encode(*fields: bytes) -> bytes:
    numbered = enumerate(fields, start=1)
    return b"".join(bytes([number << 3 | 2, len(field)]) + field for number, field in numbered)


class Call(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        self.rfile.read(PREFACE_BYTES)
        self.send(SETTINGS, 0, 0, b"")

        body = b""
        while head := self.rfile.read(9):
            payload = self.rfile.read(int.from_bytes(head[:3]))
            kind, flags, stream = head[3], head[4], int.from_bytes(head[5:])
            if kind == SETTINGS and not flags & ACKNOWLEDGE:
                self.send(SETTINGS, ACKNOWLEDGE, 0, b"")
            elif kind == DATA:
                body += payload
                if flags & END_STREAM:
                    self.answer(stream, body)

    def answer(self, stream: int, body: bytes) -> None:
        # gRPC puts a flag and a length of four bytes before a message.
        message = respond(body[5:])
        self.send(HEADERS, END_HEADERS, stream, STATUS_200)
        self.send(DATA, 0, stream, len(message).to_bytes(5) + message)
        self.send(HEADERS, END_HEADERS | END_STREAM, stream, GRPC_STATUS_0)

    def send(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        head = len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4)
        self.wfile.write(head + payload)


if __name__ == "__main__":
    Path(sys.argv[1]).unlink(missing_ok=True)
    socketserver.ThreadingUnixStreamServer(sys.argv[1], Call).serve_forever()
