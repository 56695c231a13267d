"""Child processes, and the temporary directory that holds their logs and data."""

import argparse
import contextlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path


def find_program(name: str, advice: str) -> str:
    """The absolute path of a program. Debian keeps daemons out of an ordinary user's PATH."""
    path = shutil.which(name) or shutil.which(name, path="/usr/sbin")
    if not path:
        raise SystemExit(f"{name}: no such program; {advice}")
    return os.path.abspath(path)


def positive(text: str) -> int:
    """An argument type for the number of runs."""
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text!r} is not a positive number")
    return int(text)


class Process:
    """A program in its own process group, which logs to `directory/log` and can be started again."""

    def __init__(self, directory: Path, words: list[str], environment: dict[str, str] | None = None) -> None:
        self.directory, self.words, self.environment = directory, words, environment
        self.start()

    def start(self) -> None:
        with open(self.directory / "log", "ab") as log:
            self.child = subprocess.Popen(
                self.words, env=self.environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
            )

    def runs(self) -> bool:
        """True, or the run fails."""
        if self.child.poll() is not None:
            raise SystemExit(f"FAILED: a process has ended: {' '.join(self.words)}")
        return True

    def send(self, number: signal.Signals) -> None:
        if self.child.poll() is None:
            os.killpg(self.child.pid, number)

    def kill(self) -> None:
        self.send(signal.SIGKILL)
        self.child.wait()

    def cpu_seconds(self) -> float:
        fields = Path(f"/proc/{self.child.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def freeze(self) -> None:
        self.send(signal.SIGSTOP)

    def recover(self) -> None:
        """Undoes `kill` or `freeze`."""
        if self.child.poll() is None:
            self.send(signal.SIGCONT)
        else:
            self.start()


class Workspace:
    """The directory and the processes of one run."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.processes: list[Process] = []

    def directory(self, name: str) -> Path:
        (self.root / name).mkdir()
        return self.root / name

    def start(self, directory: Path, words: list[str], environment: dict[str, str] | None = None) -> Process:
        self.processes.append(Process(directory, words, environment))
        return self.processes[-1]


def print_logs(root: Path) -> None:
    """Prints the end of the log of each process that has its directory in `root`."""
    for log in sorted(root.glob("*/log")):
        lines = log.read_text(errors="replace").splitlines()[-12:]
        print(f"--- {log.parent.name}", *lines, sep="\n", file=sys.stderr)


@contextlib.contextmanager
def workspace() -> Iterator[Workspace]:
    """Kills the processes and removes the directory at the end. After a failure it prints the end of each log."""
    with tempfile.TemporaryDirectory(prefix="uwasa-") as root:
        space = Workspace(Path(root))
        try:
            yield space
        except SystemExit as error:
            if str(error).startswith("FAILED"):
                print_logs(space.root)
            raise
        finally:
            for process in reversed(space.processes):
                process.kill()
