"""ACLs under `deny`, with the policy that Patroni's manual gives."""

import subprocess
import uuid

MANAGEMENT, PATRONI, DNS = (str(uuid.uuid4()) for _ in range(3))
SETTINGS = {
    "acl": {
        "enabled": True,
        "default_policy": "deny",
        "tokens": {"initial_management": MANAGEMENT, "agent": MANAGEMENT, "dns": DNS},
    }
}


def grant(consul: str, ip: str, scope: str) -> None:
    """Creates the tokens of Patroni and of DNS."""
    patroni = f"""
        service_prefix "{scope}" {{ policy = "write" }}
        key_prefix "service/{scope}" {{ policy = "write" }}
        session_prefix "" {{ policy = "write" }}"""
    dns = 'service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }'
    flags = [f"-http-addr={ip}:8500", f"-token={MANAGEMENT}"]
    for name, rules, secret in [("patroni", patroni, PATRONI), ("dns", dns, DNS)]:
        for kind, *words in [["policy", f"-name={name}", f"-rules={rules}"], ["token", f"-policy-name={name}", f"-secret={secret}"]]:
            subprocess.run([consul, "acl", kind, "create", *flags, *words], check=True, stdout=subprocess.DEVNULL)
