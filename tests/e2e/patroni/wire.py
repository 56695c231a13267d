"""As much of PostgreSQL's protocol as the run needs: Python comes without it."""

import socket
import struct

PATIENCE = 2.0  # seconds that an answer may take


class Postgres:
    """A connection as the superuser."""

    def __init__(self, address, password, options=""):
        self.password = password
        self.socket = socket.create_connection((address, 5432), PATIENCE)
        self.stream = self.socket.makefile("rb")
        words = ["user", "postgres", "database", "postgres", "options", options, ""]
        self._send(b"", struct.pack("!i", 3 << 16) + "\0".join(words).encode() + b"\0")
        self._answer()

    def run(self, statement):
        """Rows of texts. An error leaves the connection to be closed: what it goes to may be a replica by now."""
        self._send(b"Q", statement.encode() + b"\0")
        return self._answer()

    def close(self):
        self.stream.close()
        self.socket.close()

    def _send(self, kind, body):
        self.socket.sendall(kind + struct.pack("!i", 4 + len(body)) + body)

    def _answer(self):
        rows, error = [], None
        while True:
            head = self.stream.read(5)
            if len(head) < 5:
                raise ConnectionError(error or "the connection was closed")
            kind, length = struct.unpack("!ci", head)
            body = self.stream.read(length - 4)
            if kind == b"R" and struct.unpack_from("!i", body)[0] == 3:
                self._send(b"p", self.password.encode() + b"\0")
            elif kind == b"E":
                error = body.replace(b"\0", b" ").decode(errors="replace")
            elif kind == b"D":
                rows.append(columns(body))
            elif kind == b"Z":
                if error:
                    raise ConnectionError(error)
                return rows


def columns(body):
    row, at = [], 2
    for _ in range(struct.unpack_from("!h", body)[0]):
        length = struct.unpack_from("!i", body, at)[0]
        at += 4
        row.append(None if length < 0 else body[at : at + length].decode())
        at += max(length, 0)
    return row
