"""Lets a tenant rewrite an object of 1 MB as fast as it can, on an apiserver with the flags of the roles.

    python -m tests.runners.heavy_writer --minutes=20
    python -m tests.runners.heavy_writer --minutes=2 --upstream --quota-bytes=50000000 --connections=16 --workers=2

The tenant ignores Retry-After. Meanwhile a second user and a node write all the time. The run fails if one of their
writes fails, if etcd's file reaches its quota, if the apiserver reads etcd again, or if no Event names the tenant.
"""

import argparse
import http.client
import itertools
import ssl
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import orjson

from k8sfromscratch.component_base.temporary_folder import temporary_folder
from k8sfromscratch.components.etcd.engine.engine import QUOTA_BYTES
from k8sfromscratch.core import heavy_writer
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from tests.support.programs.etcd_cluster import until
from tests.support.programs.etcd_process import EtcdProcess
from tests.support.programs.installed import install_master
from tests.support.programs.ports import free_port

TOKENS = (
    "admin,admin,1,system:masters\nnode,system:node:a,2,system:nodes\ntenant,tenant,3,editors\nother,other,4,editors\n"
)
MAPS = "/api/v1/namespaces/default/configmaps"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
METADATA_ONLY = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1"
DATA = {"a": "x" * 1_000_000}
OTHERS_PAUSE_S = 0.05

Request = tuple[str, str, object]
"""Method, path and body."""


@dataclass
class Figures:
    statuses: Counter[int] = field(default_factory=Counter)
    longest_s: float = 0


@dataclass
class Apiserver:
    port: int
    tls: ssl.SSLContext
    log: Path

    def connect(self) -> "closing[http.client.HTTPSConnection]":
        return closing(http.client.HTTPSConnection("127.0.0.1", self.port, context=self.tls, timeout=120))

    def require(self, method: str, path: str, body: object = None) -> bytes:
        """Sends a request as the administrator. Raises OSError, also for an error status."""
        with self.connect() as connection:
            status, text = send(connection, "admin", (method, path, body), accept="*/*")
        if status >= 300:
            raise OSError(f"{method} {path}: {status} {text[:200]!r}")
        return text


def send(connection: http.client.HTTPSConnection, user: str, request: Request, accept: str) -> tuple[int, bytes]:
    method, path, body = request
    content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
    headers = {"Authorization": f"Bearer {user}", "Content-Type": content_type, "Accept": accept}
    connection.request(method, path, None if body is None else orjson.dumps(body), headers)
    response = connection.getresponse()
    return response.status, response.read()


def rewrite(name: str) -> Iterator[Request]:
    for number in itertools.count():
        yield "PATCH", f"{MAPS}/{name}", {"metadata": {"labels": {"a": str(number)}}}


def create(name: str) -> Iterator[Request]:
    for number in itertools.count():
        yield "POST", MAPS, {"metadata": {"name": f"{name}-{number}"}, "data": DATA}


def recreate(name: str) -> Iterator[Request]:
    for number, creation in enumerate(create(name)):
        yield creation
        yield "DELETE", f"{MAPS}/{name}-{number}", None


def write_small_objects() -> Iterator[Request]:
    while True:
        yield "POST", MAPS, {"metadata": {"name": "small"}, "data": {"a": "x" * 2000}}
        yield "PATCH", f"{MAPS}/small", {"data": {"b": "x"}}
        yield "DELETE", f"{MAPS}/small", None


def renew_lease() -> Iterator[Request]:
    for number in itertools.count():
        yield "PATCH", f"{LEASES}/a", {"spec": {"leaseTransitions": number}}


LOADS: dict[str, Callable[[str], Iterator[Request]]] = {"rewrite": rewrite, "create": create, "recreate": recreate}


def write(server: Apiserver, user: str, requests: Iterator[Request], ended: threading.Event) -> Figures:
    figures = Figures()
    with server.connect() as connection:
        while not ended.wait(0 if user == "tenant" else OTHERS_PAUSE_S):
            began_s = time.monotonic()
            status, _ = send(connection, user, next(requests), f"{METADATA_ONLY},application/json")
            figures.statuses[status] += 1
            figures.longest_s = max(figures.longest_s, time.monotonic() - began_s)
    return figures


@contextmanager
def run_apiserver(folder: Path, etcd: EtcdProcess, workers: int) -> Iterator[Apiserver]:
    master = install_master(folder / "master")
    (folder / "tokens").write_text(TOKENS)
    server = Apiserver(free_port(), ssl.create_default_context(cafile=master.ca_file), folder / "log")
    flags = [*master.apiserver_argv(f"http://{etcd.endpoint}", server.port, folder / "tokens"), f"--workers={workers}"]
    argv = [sys.executable, "-m", "k8sfromscratch.components.apiserver", *flags]
    with server.log.open("wb") as log, subprocess.Popen(argv, stderr=log) as process:
        try:
            until(lambda: server.require("GET", "/readyz"), "the apiserver is ready")
            yield server
        finally:
            process.terminate()


def prepare(server: Apiserver, names: Sequence[str]) -> None:
    binding = {
        "metadata": {"name": "editors"},
        "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "Group", "name": "editors"}],
    }
    server.require("POST", "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings", binding)
    server.require("POST", LEASES, {"metadata": {"name": "a"}})
    for name in names:
        server.require("POST", MAPS, {"metadata": {"name": name}, "data": DATA})


def run_load(server: Apiserver, etcd: EtcdProcess, options: argparse.Namespace) -> list[str]:
    """Prints the figures, and returns the failures."""
    names = [f"large-{number}" for number in range(options.connections)]
    prepare(server, names)
    ended = threading.Event()
    end_s = time.monotonic() + 60 * options.minutes
    file_bytes = 0
    alarms: set[str] = set()
    with ThreadPoolExecutor(len(names) + 2) as threads:
        tenants = [threads.submit(write, server, "tenant", LOADS[options.load](name), ended) for name in names]
        loads = {"other": write_small_objects(), "node": renew_lease()}
        others = {user: threads.submit(write, server, user, requests, ended) for user, requests in loads.items()}
        try:
            while time.monotonic() < end_s and not ended.wait(0.1):
                status = etcd.call("Maintenance/Status", m.StatusRequest(), m.StatusResponse)
                file_bytes = max(file_bytes, status.dbSize)
                alarms.update(status.errors)
        finally:
            ended.set()

    failures = [f"etcd reports {alarm}" for alarm in alarms]
    print(f"tenant: {dict(sum((tenant.result().statuses for tenant in tenants), Counter[int]()))}")
    for user, writing in others.items():
        figures = writing.result()
        print(f"{user}: {dict(figures.statuses)}, the slowest write took {figures.longest_s:.2f} s")
        if max(figures.statuses) >= 300:
            failures.append(f"a write of {user} has failed")
    print(f"etcd's file had at most {file_bytes / 1e6:.0f} of {options.quota_bytes / 1e6:.0f} MB")
    if file_bytes >= options.quota_bytes:
        failures.append("etcd's file has reached its quota")
    return failures


def check_reports(server: Apiserver) -> list[str]:
    """Prints what the apiserver has reported, and returns the failures."""
    log = server.log.read_text()
    print(f"{log.count('early, because')} early compactions, {log.count('defragmented')} defragmentations")
    failures = [f"the log contains {text!r}" for text in ("Traceback", "reading everything again") if text in log]
    events = server.require("GET", f"/api/v1/namespaces/kube-system/events?fieldSelector={heavy_writer.SELECTOR}")
    report = heavy_writer.describe_heaviest(orjson.loads(events)["items"], time.time())
    print(report)
    return failures if "the user tenant " in report else [*failures, "no Event names the tenant"]


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=20, help="duration of the load")
    parser.add_argument("--load", choices=LOADS, default="rewrite", help="what the tenant does with its objects")
    parser.add_argument("--connections", type=int, default=1, help="the tenant's connections, each with its own object")
    parser.add_argument("--workers", type=int, default=1, help="processes of the apiserver")
    parser.add_argument("--quota-bytes", type=int, default=QUOTA_BYTES, help="etcd's --quota-backend-bytes")
    parser.add_argument("--upstream", action="store_true", help="use upstream's program `etcd`")
    options = parser.parse_args(argv)
    quota = f"--quota-backend-bytes={options.quota_bytes}"
    with (
        temporary_folder() as folder,
        EtcdProcess(folder / "etcd", quota, upstream=options.upstream) as etcd,
        run_apiserver(folder, etcd, options.workers) as server,
    ):
        failures = run_load(server, etcd, options) + check_reports(server)
    for failure in failures:
        print(f"FAILED {failure}")
    return int(bool(failures))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
