"""HTTP and DNS queries to an agent, with the standard library alone."""

import socket
import struct
import urllib.request

TIMEOUT = 2.0  # seconds
# A proxy from the environment does not reach loopback addresses.
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def get(ip: str, port: int, path: str) -> str:
    """The response body. Raises `OSError`, also for an error status."""
    with DIRECT.open(f"http://{ip}:{port}{path}", timeout=TIMEOUT) as response:
        body: bytes = response.read()
    return body.decode()


def addresses(agent: str, name: str) -> list[str]:
    """The IPv4 addresses that an agent's DNS gives for a name."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    query = struct.pack("!6H", 1, 0x0100, 1, 0, 0, 0) + labels + struct.pack("!x2H", 1, 1)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as question:
        question.settimeout(TIMEOUT)
        question.connect((agent, 8600))
        question.send(query)
        answer = question.recv(4096)
    found, at = [], len(query)
    for _ in range(struct.unpack_from("!H", answer, 6)[0]):
        # A name ends with an empty label, or with a pointer to where the rest stands.
        while 0 < answer[at] < 0xC0:
            at += 1 + answer[at]
        at += 2 if answer[at] else 1
        kind, length = struct.unpack_from("!H6xH", answer, at)
        at += 10
        if kind == 1:
            found.append(socket.inet_ntoa(answer[at : at + length]))
        at += length
    return found
