"""Connects hundreds of slow or aborting clients to an apiserver with the flags of the roles, and measures its memory.

    python -m tests.runners.slow_clients --clients=500 --match=upload

All cases use one apiserver, whose garbage collector is off. A case fails if the peak of the resident memory is more than
200 MB above the start, if the apiserver logs a traceback, or if a second user's GET or a node's write fails or takes more than 1 s.
"""

import argparse
import http.client
import itertools
import operator
import os
import re
import socket
import ssl
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import orjson

from k8sfromscratch.component_base.temporary_folder import temporary_folder
from tests.support.programs.installed import Master, install_master
from tests.support.programs.ports import free_port

GROWTH_MAX_MB, WAIT_MAX_S = 200, 1.0
HOST, MAPS = "127.0.0.1", "/api/v1/namespaces/default/configmaps"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
TENANTS = [f"tenant-{number}" for number in range(10)]
TOKENS = ["admin,admin,1,system:masters", "node,system:node:a,2,system:nodes"]
TOKENS += [f"{name},{name},{name},editors" for name in ("neighbor", *TENANTS)]
WITHOUT_COLLECTOR = "import gc, runpy; gc.enable = gc.disable; runpy.run_module('k8sfromscratch.components.apiserver', run_name='__main__')"
_pause = threading.Event().wait


@dataclass(frozen=True)
class Client:
    """Sends its bytes, and reads nothing."""

    sent: bytes
    aborts: bool = False


def build_head(line: str, token: str, *headers: str) -> bytes:
    credentials = [f"Authorization: Bearer {token}"] if token else []
    return "\r\n".join((f"{line} HTTP/1.1", "Host: a", *credentials, *headers, "", "")).encode()


def list_cases() -> dict[str, list[Client]]:
    """Returns the kinds of clients that take turns in each case."""

    def upload(token: str, missing: int = 1000, size: int = 3_000_000) -> bytes:
        body = b'{"metadata":{"name":"Wrong"}}'.ljust(size - missing)
        return build_head(f"POST {MAPS}", token, "Content-Type: application/json", f"Content-Length: {size}") + body

    def read(suffix: str) -> list[Client]:
        return [Client(build_head(f"GET {MAPS}{suffix}", tenant))]

    tenant, merge = TENANTS[0], "Content-Type: application/merge-patch+json"
    cases = {
        "unfinished heads": [Client(build_head("GET /", "", "Long: " + "x" * 90_000)[:-4])],
        "pipelined requests": [Client(build_head("GET /version", "") * 100)],
        "unfinished uploads without credentials": [Client(upload(""))],
        "aborted uploads without credentials": [Client(upload(""), aborts=True)],
        "unfinished uploads": [Client(upload(tenant))],
        "unfinished uploads of ten users": [Client(upload(name)) for name in TENANTS],
        "short uploads of ten users": [Client(upload(name, size=120_000)) for name in TENANTS],
        "aborted uploads": [Client(upload(tenant), aborts=True)],
        "rejected uploads": [Client(upload(tenant, missing=0))],
        "unread objects": read("/large-1"),
        "unread lists": read(""),
        "unread old lists": read("?resourceVersionMatch=Exact&resourceVersion=REVISION"),
        "unread watches": read("?watch=1"),
        "unread events": read("?watch=1&labelSelector=!a&resourceVersion=REVISION"),
        "unread patches": [Client(build_head(f"PATCH {MAPS}/large-1", tenant, merge, "Content-Length: 2") + b"{}")],
    }
    return cases | {"all together": [clients[0] for clients in cases.values()]}


@dataclass
class Apiserver:
    port: int
    pid: int
    tls: ssl.SSLContext

    def send(self, method: str, path: str, body: object = None, token: str = "admin") -> bytes:
        """Sends a request on a new connection. Raises OSError, also for an error status."""
        with closing(http.client.HTTPSConnection(HOST, self.port, context=self.tls, timeout=60)) as connection:
            headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
            connection.request(method, path, None if body is None else orjson.dumps(body), headers)
            response = connection.getresponse()
            if response.status >= 300:
                raise OSError(f"{method} {path}: {response.status} {response.read(200)!r}")
            return response.read()

    def read_times_s(self) -> tuple[float, float]:
        """Returns the clock, and the processor time of the apiserver's event loop."""
        user, system = Path(f"/proc/{self.pid}/task/{self.pid}/stat").read_text().split()[13:15]
        return time.monotonic(), (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")

    def read_mb(self, field: str) -> float:
        return int(Path(f"/proc/{self.pid}/status").read_text().partition(f"{field}:")[2].split()[0]) * 1024 / 1e6


@contextmanager
def run_apiserver(master: Master, folder: Path) -> Iterator[Apiserver]:
    port, store, peer = free_port(), f"http://{HOST}:{free_port()}", f"http://{HOST}:{free_port()}"
    (folder / "tokens").write_text("\n".join(TOKENS))
    etcd = ["-m", "k8sfromscratch.components.etcd", "--name=a", f"--data-dir={folder}/etcd"]
    etcd += [f"--listen-client-urls={store}", f"--advertise-client-urls={store}", f"--listen-peer-urls={peer}"]
    etcd += [f"--initial-advertise-peer-urls={peer}", f"--initial-cluster=a={peer}"]
    with (folder / "log").open("wb") as log, ExitStack() as stack:
        for argv in (etcd, ["-c", WITHOUT_COLLECTOR, *master.apiserver_argv(store, port, folder / "tokens")]):
            process = stack.enter_context(subprocess.Popen([sys.executable, *argv], stderr=log))
            stack.callback(process.kill)
        server = Apiserver(port, process.pid, ssl.create_default_context(cafile=master.ca_file))
        for _ in range(600):
            with suppress(OSError):
                server.send("GET", "/readyz")
                break
            _pause(0.2)
        else:
            raise SystemExit(f"the apiserver has not started:\n{(folder / 'log').read_text()[-3000:]}")
        yield server


def prepare(server: Apiserver) -> bytes:
    """Creates the users' rights and 16 MB of objects. Returns the revision in their middle."""
    binding = {
        "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "Group", "name": "editors"}],
    }
    server.send(
        "POST",
        "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings",
        binding | {"metadata": {"name": "editors"}},
    )
    for number in range(16):
        server.send("POST", MAPS, {"metadata": {"name": f"large-{number}"}, "data": {"a": "x" * 1_000_000}})
    return str(orjson.loads(server.send("GET", f"{MAPS}/large-8"))["metadata"]["resourceVersion"]).encode()


def measure_others(server: Apiserver, ended: threading.Event) -> list[float]:
    """Returns the longest `read_times_s` of a second user's GET of 1 MB, or of a node's write. Raises OSError."""
    longest_s, lease = [0.0, 0.0], {"metadata": {"name": "a", "annotations": {"a": "x" * 200_000}}}
    while not ended.wait(0.2):
        for request in (("GET", f"{MAPS}/large-0", None, "neighbor"), ("POST", f"{LEASES}?dryRun=All", lease, "node")):
            started_s = server.read_times_s()
            server.send(*request)
            longest_s = [*map(max, longest_s, map(operator.sub, server.read_times_s(), started_s))]
    return longest_s


def run_clients(server: Apiserver, clients: Sequence[Client], duration_s: float) -> None:
    """Connects all clients, and then lets all send at the same time."""
    with ExitStack() as stack:
        unsent = {}
        for client in clients:
            link = server.tls.wrap_socket(socket.create_connection((HOST, server.port)), server_hostname=HOST)
            stack.enter_context(link).setblocking(False)
            link.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 128 * 1024)
            unsent[link] = memoryview(client.sent), client.aborts
        end_s = time.monotonic() + duration_s
        while time.monotonic() < end_s:
            for link, (rest, aborts) in list(unsent.items()):
                try:
                    rest = rest[link.send(rest[: 256 * 1024]) :]
                except ssl.SSLWantWriteError:
                    continue
                except OSError:  # the server has closed the connection
                    rest = rest[:0]
                unsent[link] = rest, aborts
                if not rest:
                    del unsent[link]
                    if aborts:
                        link.close()
            _pause(0.01)


def run_case(
    server: Apiserver, kinds: Sequence[Client], revision: bytes, before_mb: float, options: argparse.Namespace
) -> tuple[str, bool]:
    """Returns the figures, and whether they are too high."""
    ended = threading.Event()
    turns = itertools.cycle(Client(kind.sent.replace(b"REVISION", revision), kind.aborts) for kind in kinds)
    with ThreadPoolExecutor(1) as threads:
        others = threads.submit(measure_others, server, ended)
        try:
            run_clients(server, list(itertools.islice(turns, options.clients)), options.seconds)
        finally:
            ended.set()
    grown_mb = server.read_mb("VmHWM") - before_mb
    if error := others.exception():
        return f"{grown_mb:.0f} MB more; a request of others failed: {error!r}", True
    wait_s, processor_s = others.result()
    figures = f"{grown_mb:.0f} MB more; others waited at most {wait_s:.2f} s, or {processor_s:.2f} s of processor time"
    return figures, grown_mb > GROWTH_MAX_MB or wait_s > WAIT_MAX_S * options.patience or processor_s > WAIT_MAX_S


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--clients", type=int, default=500, help="number of connections in each case")
    parser.add_argument("--seconds", type=float, default=40, help="duration of each case")
    parser.add_argument("--match", default="", help="regular expression for the names of the cases")
    parser.add_argument("--patience", type=float, default=1, help="factor for the allowed wait on a busy machine")
    options, has_failed = parser.parse_args(argv), False
    cases = {name: kinds for name, kinds in list_cases().items() if re.search(options.match, name)}
    with temporary_folder() as folder, run_apiserver(install_master(folder / "master"), folder) as server:
        revision, before_mb = prepare(server), server.read_mb("VmRSS")
        for name, kinds in cases.items():
            figures, is_failure = run_case(server, kinds, revision, before_mb, options)
            if traceback := "".join((folder / "log").read_text().partition("Traceback")[1:]):
                figures, is_failure = f"{figures}\n{traceback[:3000]}", True
            print(f"{'FAILED ' if is_failure else ''}{name}: {figures}", flush=True)
            has_failed |= is_failure
    return int(has_failed or not cases)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
