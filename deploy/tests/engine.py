"""A stand-in for a container engine: it runs the image in namespaces. Use it only inside network and mount namespaces of your own."""

import itertools
import json
import os
import shlex
import signal
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

DEPLOY = Path(__file__).resolve().parent.parent
WORK = Path("/run/work")
NUMBERS = itertools.count(2)
# Fewer than Docker's default. A user other than root has none of them.
CAPABILITIES = "-all,+chown,+dac_override,+setuid,+setgid,+sys_chroot,+net_bind_service"


def sh(script: str, *args: str | Path) -> str:
    return subprocess.check_output(["sh", "-ec", script, "sh", *args], text=True).strip()


def until(what: str, test: Callable[[], object]) -> None:
    deadline = time.monotonic() + 90
    while not test():
        assert time.monotonic() < deadline, f"timed out: {what}"
        time.sleep(0.2)


def set_up(program: Path) -> None:
    """Makes the network and its name server, and builds the image."""
    sh(f"""mount -t tmpfs -o mode=755 none /run; mkdir -p {WORK}/context {WORK}/names {WORK}/image {WORK}/host
        ip link set lo up; ip link add lan address 02:00:00:00:00:01 type bridge
        ip address add 10.9.0.1/24 dev lan; ip link set lan up
        dnsmasq --conf-file=/dev/null --no-hosts --no-resolv --local=/#/ --user=root --addn-hosts={WORK}/names \
            --pid-file={WORK}/dnsmasq.pid""")
    buildah = f"buildah --storage-driver vfs --root {WORK}/images --runroot {WORK}/running"
    script = f"""cd {WORK}; cp "$1" context; "$2/image-files" context
        {buildah} build --quiet --isolation chroot --target consul -t consul -f "$2/Containerfile" context
        {buildah} inspect --type image consul > image.json
        mount --bind "$({buildah} mount "$({buildah} from --pull-never consul)")" image
        cd host; mkdir dev proc
        cp --parents -L /bin/sh /bin/sleep .
        ldd /bin/sh /bin/sleep "$1" 2> /dev/null | grep -o '/[^ :]* (' | tr -d '(' | sort -u | xargs cp --parents -L -t ."""
    sh(script, program, DEPLOY)


class Container:
    """The image with an address of its own. The host adds `sh` and `sleep` for the tests, and the libraries of a dynamic build."""

    def __init__(self, name: str = "single", domain: str = "test", user: str = "") -> None:
        number = next(NUMBERS)
        self.image = json.loads((WORK / "image.json").read_text())["OCIv1"]["config"]
        self.name, self.domain, self.user = name, domain, user or self.image["User"]
        self.ip, self.home = f"10.9.0.{number}", WORK / str(number)
        self.root, self.log = self.home / "root", WORK / f"{domain}-{name}-{number}.log"
        self.env = dict(entry.split("=", 1) for entry in self.image["Env"])
        sh(f"""mkdir {self.home}; cd {self.home}; mkdir root upper work; touch net; unshare --net=net true
            mount -t overlay overlay -o lowerdir=../image:../host,upperdir=upper,workdir=work root
            mount --bind /dev root/dev
            printf 'nameserver 10.9.0.1\nsearch {domain}\noptions ndots:5\n' > root/etc/resolv.conf
            nsenter --net=net sh -ec 'ip link add eth0 type veth peer name v{number} netns 1
                ip address add {self.ip}/24 dev eth0; ip link set eth0 up; ip link set lo up'
            ip link set v{number} master lan up""")

    def publish(self, name: str) -> None:
        (WORK / "names" / f"{name}.{self.domain}").write_text(f"{self.ip} {name}.{self.domain}\n")
        os.kill(int((WORK / "dnsmasq.pid").read_text()), signal.SIGHUP)

    def mount(self, source: Path, target: str, read_only: bool = False) -> None:
        sh(f"mkdir -p {source}; mount --bind -o {'ro' if read_only else 'rw'} {source} {self.root}{target}")

    def confined(self, command: Sequence[str]) -> list[str]:
        limits = ["setpriv", "--no-new-privs", f"--bounding-set={CAPABILITIES}"]
        return [*limits, "chroot", f"--userspec={self.user}", str(self.root), *command]

    def start(self, args: Sequence[str], env: Mapping[str, str] | None = None, tty: int | None = None) -> "Container":
        self.env.update(env or {})
        command = shlex.join(self.confined([*self.image["Entrypoint"], *(args or self.image["Cmd"])]))
        script = f"echo {self.name} > /proc/sys/kernel/hostname; exec setsid {'--ctty' if tty else ''} {command}"
        spaces = ["nsenter", f"--net={self.home}/net", "unshare", "--uts", "--pid", "--fork", f"--mount-proc={self.root}/proc"]
        with self.log.open("a") as log:
            streams: dict[str, Any] = {"stdin": tty or subprocess.DEVNULL, "stdout": log, "stderr": log}
            self.process = subprocess.Popen([*spaces, "sh", "-ec", script], env=self.env, **streams)
        return self

    def init(self) -> int:
        """Process 1, as the test sees it."""
        return int(sh(f"pgrep --parent {self.process.pid}"))

    def run(self, *command: str) -> subprocess.CompletedProcess[str]:
        """Like `docker exec`: without the entry point."""
        words = ["nsenter", f"--net={self.home}/net", *self.confined(command)]
        return subprocess.run(words, env=self.env, capture_output=True, text=True, timeout=60, check=False)

    def consul(self, line: str) -> str:
        result = self.run("consul", *line.split())
        assert result.returncode == 0, result
        return result.stdout.strip()

    def wait_for_log(self, text: str) -> None:
        until(f"{text} in {self.log}", lambda: text in self.log.read_text())

    def wait(self) -> int:
        return self.process.wait(30)

    def stop(self) -> int:
        os.kill(self.init(), signal.SIGTERM)
        return self.wait()
