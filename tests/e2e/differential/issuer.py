"""An issuer of JWTs on loopback. The program `openssl` makes its keys and signatures."""

from __future__ import annotations

import base64
import json
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from calls import Json

# The options that generate each kind of key, and the length of its coordinates in bytes.
KINDS = {
    "rsa": (["RSA", "-pkeyopt", "rsa_keygen_bits:2048"], 0),
    "other-rsa": (["RSA", "-pkeyopt", "rsa_keygen_bits:2048"], 0),
    "short-rsa": (["RSA", "-pkeyopt", "rsa_keygen_bits:1024"], 0),
    "P-256": (["EC", "-pkeyopt", "ec_paramgen_curve:P-256"], 32),
    "P-384": (["EC", "-pkeyopt", "ec_paramgen_curve:P-384"], 48),
    "P-521": (["EC", "-pkeyopt", "ec_paramgen_curve:P-521"], 66),
    "Ed25519": (["ED25519"], 32),
}


def openssl(*words: str, given: bytes = b"") -> bytes:
    return subprocess.run(["openssl", *words], input=given, capture_output=True, check=True).stdout


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class Key:
    """A key pair, whose private half is a file in the current directory."""

    def __init__(self, kind: str) -> None:
        options, self.width = KINDS[kind]
        self.kind, self.file = kind, f"{kind}.key"
        openssl("genpkey", "-out", self.file, "-algorithm", *options)
        self.pem = openssl("pkey", "-in", self.file, "-pubout").decode()
        der = openssl("pkey", "-in", self.file, "-pubout", "-outform", "DER")
        if kind == "Ed25519":
            self.jwk = {"kty": "OKP", "crv": kind, "x": encode(der[-self.width :])}
        elif self.width:
            x, y = der[-2 * self.width : -self.width], der[-self.width :]
            self.jwk = {"kty": "EC", "crv": kind, "x": encode(x), "y": encode(y)}
        else:
            modulus = openssl("rsa", "-in", self.file, "-noout", "-modulus").decode().partition("=")[2]
            self.jwk = {"kty": "RSA", "e": "AQAB", "n": encode(bytes.fromhex(modulus))}

    def signature(self, algorithm: str, message: bytes) -> bytes:
        if self.kind == "Ed25519":
            with open("message", "wb") as file:
                file.write(message)
            return openssl("pkeyutl", "-sign", "-rawin", "-inkey", self.file, "-in", "message")
        padding = ["-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:digest"] * algorithm.startswith("PS")
        made = openssl("dgst", f"-sha{algorithm[2:]}", "-sign", self.file, *padding, given=message)
        if not self.width:
            return made
        # A JWT holds the two numbers of an ECDSA signature at a fixed width, and OpenSSL writes them in DER.
        lines = openssl("asn1parse", "-inform", "DER", given=made).decode().splitlines()[1:]
        return b"".join(int(line.rpartition(":")[2], 16).to_bytes(self.width, "big") for line in lines)

    def sign(self, header: dict[str, Json], claims: dict[str, Json]) -> str:
        message = ".".join(encode(json.dumps(part).encode()) for part in (header, claims))
        return f"{message}.{encode(self.signature(header['alg'], message.encode()))}"


class Issuer:
    """Serves documents by their paths. A document that is a text is the target of a redirect."""

    def __init__(self) -> None:
        self.documents: dict[str, Json] = {}
        documents = self.documents

        class Handler(BaseHTTPRequestHandler):
            def log_message(self, *_: object) -> None:
                pass

            def do_GET(self) -> None:
                document = documents.get(self.path)
                body = json.dumps(document).encode()
                self.send_response(404 if document is None else 302 if isinstance(document, str) else 200)
                if isinstance(document, str):
                    self.send_header("Location", document)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()
