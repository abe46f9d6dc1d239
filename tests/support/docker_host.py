"""Runs a Docker daemon for labs in tests: `python -m tests.support.docker_host start|stop DIRECTORY NUMBER`.

    this host ── 10.254.NUMBER.0/30 ── network namespace DIRECTORY/net: dockerd, its bridges and firewall rules

The daemon has its usual settings, but its own namespace, so it changes no rule of this host. Programs that use its
machines need DOCKER_HOST, and must run in that namespace. Its images remain in DIRECTORY after `stop`.
"""

import os
import signal
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.provisioning.shell import attempt, run

TIMEOUT_S = 120
GROUP = 65533
"""Group of the daemon and its proxies, by which firewall rules distinguish them from other programs."""


@dataclass(frozen=True)
class DockerHost:
    directory: Path
    number: int

    @property
    def namespace(self) -> Path:
        return self.directory / "net"

    @property
    def prefix(self) -> tuple[str, ...]:
        """The start of a command line that runs in the daemon's namespace."""
        return "nsenter", f"--net={self.namespace}"

    @property
    def url(self) -> str:
        return f"unix://{self._runtime}/docker.sock"

    @property
    def _link(self) -> str:
        return f"kfsdocker{self.number}"

    @property
    def _runtime(self) -> Path:
        return Path("/run", self._link)  # the paths of sockets must be short

    @property
    def _accept_rules(self) -> list[list[str]]:
        return [["FORWARD", direction, self._link, "-j", "ACCEPT"] for direction in ("-i", "-o")]

    def start(self) -> None:
        self.connect()
        (self.directory / "daemon.json").write_text("{}")
        command = [
            *(*self.prefix, "setpriv", f"--regid={GROUP}", "--clear-groups", "dockerd", f"--host={self.url}"),
            *(f"--data-root={self.directory}/data", f"--exec-root={self._runtime}"),
            *(f"--pidfile={self._runtime}/pid", f"--config-file={self.directory}/daemon.json"),
            f"--containerd-namespace={self._link}",
        ]
        run(["setsid", "--fork", "sh", "-c", 'exec "$@" >"$0" 2>&1', self.directory / "log", *command])
        deadline_s = time.monotonic() + TIMEOUT_S
        while attempt(["docker", "--host", self.url, "version"]).returncode != 0:
            assert time.monotonic() < deadline_s, (self.directory / "log").read_text()
            threading.Event().wait(0.2)

    def connect(self) -> None:
        """Creates only the namespace. That is enough for Podman, which has no daemon."""
        self.stop()  # a killed run has left it
        for directory in (self.directory, self._runtime):
            directory.mkdir(parents=True, exist_ok=True)
        outer, inner = (f"10.254.{self.number}.{last}" for last in (1, 2))
        self.namespace.touch()
        run(["unshare", f"--net={self.namespace}", "true"])
        run(
            [*self.prefix, "ip", "link", "add", "uplink", "type", "veth", "peer", self._link, "netns", str(os.getpid())]
        )
        run(["ip", "-batch", "-"], stdin=f"address add {outer}/30 dev {self._link}\nlink set {self._link} up\n")
        inside = (
            f"link set lo up\naddress add {inner}/30 dev uplink\nlink set uplink up\nroute add default via {outer}\n"
        )
        run([*self.prefix, "ip", "-batch", "-"], stdin=inside)
        Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        chain = f"chain out {{ type nat hook postrouting priority srcnat; ip saddr {inner} masquerade; }}"
        run(["nft", f"table ip {self._link} {{ {chain}; }}"])
        for rule in self._accept_rules:
            run(["iptables", "-w", "-I", *rule])

    def stop(self) -> None:
        """Stops the daemon with its containers, and removes its network."""
        with suppress(FileNotFoundError, ProcessLookupError):
            pid = int((self._runtime / "pid").read_text())
            if self.url.encode() in Path(f"/proc/{pid}/cmdline").read_bytes():
                os.kill(pid, signal.SIGTERM)
                deadline_s = time.monotonic() + TIMEOUT_S
                while Path(f"/proc/{pid}/cmdline").read_bytes():
                    assert time.monotonic() < deadline_s, "dockerd does not end"
                    threading.Event().wait(0.1)
        for rule in self._accept_rules:
            attempt(["iptables", "-w", "-D", *rule])
        attempt(["nft", "delete", "table", "ip", self._link])
        attempt(["ip", "link", "delete", self._link])
        attempt(["umount", self.namespace])

    @contextmanager
    def unrouted(self, cidr: str) -> Iterator[None]:
        """Lets only Docker connect to these addresses, as with Docker Desktop."""
        rule = f"ct state new ip daddr {cidr} meta skgid != {GROUP} reject"
        run(
            [
                *self.prefix,
                "nft",
                f"table ip desktop {{ chain out {{ type filter hook output priority 0; {rule}; }}; }}",
            ]
        )
        try:
            yield
        finally:
            run([*self.prefix, "nft", "delete", "table", "ip", "desktop"])


if __name__ == "__main__":
    _action, _directory, _number = sys.argv[1:]
    _host = DockerHost(Path(_directory).absolute(), int(_number))
    {"start": _host.start, "stop": _host.stop}[_action]()
