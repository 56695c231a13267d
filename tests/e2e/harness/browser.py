"""Headless Chromium for scripts."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[3]


class Browser(subprocess.Popen[str]):
    """A page in Chromium, behind tests/kit/examples/devtools.rs. It ends with the `with` block."""

    def __init__(self, ip: str) -> None:
        words = ["cargo", "run", "--quiet", "--example=devtools", ip]
        super().__init__(words, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True)

    def call(self, method: str, **params: object) -> Any:
        assert self.stdin and self.stdout
        print(json.dumps([method, params]), file=self.stdin, flush=True)
        return json.loads(self.stdout.readline() or sys.exit(f"{method} has failed"))

    def evaluate(self, expression: str) -> Any:
        return self.call("Runtime.evaluate", expression=expression, awaitPromise=True, returnByValue=True)["result"].get("value")
