#!/usr/bin/env python3
"""Runs every query of deploy/consul-dashboard.json in a Prometheus that scrapes three servers: dashboard.py CONSUL

Prometheus also loads the manual's alert rules, of which that for a dead service must become pending. It scrapes with a token that has only
agent:read, and at last gets service:read too, for the panel that needs it. The servers use the default ports on 127.0.0.1 to 127.0.0.3.
"""

import json
import math
import re
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from urllib.error import HTTPError, URLError
from urllib.parse import urlencode
from urllib.request import ProxyHandler, Request, build_opener

ROOT = Path(__file__).resolve().parents[2]
SERVERS = ["127.0.0.1", "127.0.0.2", "127.0.0.3"]
PROMETHEUS = "127.0.0.1:9190"
JOB = "consul-servers"
ROOT_TOKEN = "11111111-1111-4111-8111-111111111111"
SCRAPE_TOKEN = "22222222-2222-4222-8222-222222222222"
BY_SERVICE = "consul_service_instances"
fetch = build_opener(ProxyHandler({})).open


def queries() -> list[str]:
    """The dashboard's queries, with the variables replaced as Grafana does it."""
    dashboard = json.loads((ROOT / "deploy/consul-dashboard.json").read_text())
    found = [target["expr"] for panel in dashboard["panels"] for target in panel["targets"]]
    (job,) = (variable for variable in dashboard["templating"]["list"] if variable["name"] == "job")
    found += re.findall(r"label_values\((\w+), job\)", job["query"])
    return [query.replace("$job", JOB).replace("$__rate_interval", "1m") for query in found]


def start(stack: ExitStack, directory: Path, *command: str) -> None:
    process = stack.enter_context(subprocess.Popen(command, cwd=directory, stdout=subprocess.DEVNULL))
    stack.callback(process.kill)


def start_servers(stack: ExitStack, directory: Path, consul: str) -> None:
    config = {"server": True, "bootstrap_expect": 3, "retry_join": SERVERS, "retry_interval": "1s"}
    config["acl"] = {"enabled": True, "default_policy": "deny", "tokens": {"initial_management": ROOT_TOKEN, "agent": ROOT_TOKEN}}
    (directory / "server.json").write_text(json.dumps(config | {"telemetry": {"prometheus_retention_time": "1m"}}))
    for number, address in enumerate(SERVERS):
        flags = [f"-node=s{number}", f"-data-dir=s{number}", f"-bind={address}", f"-client={address}"]
        start(stack, directory, consul, "agent", "-config-file=server.json", *flags)


def start_prometheus(stack: ExitStack, directory: Path) -> None:
    (rules,) = re.findall(r"```yaml\n(groups:.*?)```", (ROOT / "docs/consul/operations.md").read_text(), re.DOTALL)
    (directory / "alerts.yml").write_text(rules)
    scrape = {
        "job_name": JOB,
        "scrape_interval": "500ms",
        "metrics_path": "/v1/agent/metrics",
        "params": {"format": ["prometheus"]},
        "authorization": {"credentials": SCRAPE_TOKEN},
        "static_configs": [{"targets": [f"{address}:8500" for address in SERVERS]}],
    }
    config = {"global": {"evaluation_interval": "500ms"}, "rule_files": ["alerts.yml"], "scrape_configs": [scrape]}
    (directory / "prometheus.yml").write_text(json.dumps(config))
    flags = ["--config.file=prometheus.yml", "--storage.tsdb.path=data", f"--web.listen-address={PROMETHEUS}", "--log.level=error"]
    start(stack, directory, "prometheus", *flags)


def has_data(query: str) -> bool:
    try:
        with fetch(f"http://{PROMETHEUS}/api/v1/query?{urlencode({'query': query})}", timeout=10) as response:
            return any(math.isfinite(float(series["value"][1])) for series in json.load(response)["data"]["result"])
    except HTTPError as error:
        if error.code == 503:
            return False
        sys.exit(f"Prometheus refuses {query}: {error.read().decode()}")


def put(path: str, body: object) -> bytes:
    request = Request(f"http://{SERVERS[0]}:8500/v1/{path}", json.dumps(body).encode(), {"X-Consul-Token": ROOT_TOKEN}, method="PUT")
    with fetch(request, timeout=20) as response:
        return bytes(response.read())


def wait_for_data(wanted: list[str]) -> None:
    last_error, deadline = None, time.monotonic() + 60
    while True:
        try:
            # The times of writes exist only after a write, which also shows that the servers are up.
            put("kv/key", "value")
            wanted = [query for query in wanted if not has_data(query)]
            if not wanted:
                return
        except URLError as error:
            last_error = error
        if time.monotonic() > deadline:
            sys.exit("\n".join([f"these queries have no data (the last error: {last_error}):", *wanted]))
        time.sleep(0.5)


def register(status: str) -> None:
    check = {"CheckID": "up", "ServiceID": "db", "Status": status}
    put("catalog/register", {"Node": "db1", "Address": "192.0.2.1", "Service": {"Service": "db"}, "Check": check})


def main() -> None:
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        start_servers(stack, directory, str(Path(sys.argv[1]).resolve()))
        start_prometheus(stack, directory)
        wait_for_data([])
        policy = {"Name": "scrape", "Rules": 'agent_prefix "" { policy = "read" }'}
        policy_id = json.loads(put("acl/policy", policy))["ID"]
        put("acl/token", {"SecretID": SCRAPE_TOKEN, "Policies": [{"ID": policy_id}]})
        register("passing")
        alert = 'ALERTS{alertname="ConsulServiceIsDown"}'
        wait_for_data([query for query in queries() if BY_SERVICE not in query] + [f"absent({alert})"])
        register("critical")
        wait_for_data([alert, f"absent({BY_SERVICE})"])
        put(f"acl/policy/{policy_id}", policy | {"Rules": policy["Rules"] + ' service "db" { policy = "read" }'})
        wait_for_data([query for query in queries() if BY_SERVICE in query])
        register("passing")
        wait_for_data([f"absent({alert})"])
    print(f"all {len(queries())} queries of the dashboard have data, and the alert follows a dead service")


if __name__ == "__main__":
    main()
