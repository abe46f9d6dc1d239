"""Starts an apiserver and its etcd, ours or upstream's, as processes with the flags of the roles and static tokens.

    with running(Peer.UPSTREAM, folder) as cluster:      etcd + kube-apiserver
        cluster.request(...), cluster.cpu_s(), cluster.rss_mb()

The client that sends the load is not an administrator. A ClusterRoleBinding grants its permissions, so that every
request is authorized as in a real cluster.
"""

import contextlib
import json
import os
import re
import shutil
import ssl
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import Enum
from pathlib import Path
from typing import Any

import yaml
from measuring import cpu_s, free_port, process, rss_mb, server_python

from tests.support.programs.installed import Master, install_master

ADMIN_TOKEN, CLIENT_TOKEN, CLIENT = "admin-token", "client-token", "load"
NAMESPACE = "bench"
START_S = 60.0
QUICK = ("--kube-api-qps=5000", "--kube-api-burst=5000")
"""Upstream's clients are limited to 20 to 50 requests per second by default, which would decide the comparison."""


class Peer(Enum):
    """The apiserver that is measured, and its storage."""

    OURS = "ours"
    OURS_ALL = "ours, our etcd"
    OURS_IN_ONE = "ours, in one process with controller manager and scheduler"
    UPSTREAM = "upstream"


@dataclass(slots=True)
class Cluster:
    folder: Path
    port: int
    etcd: subprocess.Popen[bytes]
    apiserver: subprocess.Popen[bytes]
    ready_s: float = 0.0
    """Time from the start of both processes to the first successful `/readyz`."""
    ready_cpu_s: float = 0.0
    """Processor time of both until then."""

    @property
    def ca_file(self) -> Path:
        return Master(self.folder / "master").ca_file

    def request(self, path: str, body: Any = None, *, token: str = ADMIN_TOKEN) -> Any:
        """Sends a GET, or a POST if there is a body. Raises OSError (urllib's HTTPError for an error status)."""
        context = ssl.create_default_context(cafile=str(self.ca_file))
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        data = None if body is None else json.dumps(body).encode()
        asked = urllib.request.Request(f"https://127.0.0.1:{self.port}{path}", data, headers)
        with urllib.request.urlopen(asked, context=context, timeout=10) as answer:
            return answer.read()

    def is_running(self) -> bool:
        """Does not reap an ended apiserver, so that its processor time stays readable."""
        return os.waitid(os.P_PID, self.apiserver.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is None

    def cpu_s(self) -> tuple[float, float]:
        """Returns the processor time of the apiserver and of its etcd since their start."""
        return cpu_s(self.apiserver.pid), cpu_s(self.etcd.pid)

    def rss_mb(self) -> float:
        """Returns the apiserver's memory, without its etcd, which is the same program for ours and upstream's."""
        return rss_mb(self.apiserver.pid)


def upstream_apiserver() -> str | None:
    """Returns the path of upstream's kube-apiserver, from $KFS_UPSTREAM_APISERVER or PATH."""
    return os.environ.get("KFS_UPSTREAM_APISERVER") or shutil.which("kube-apiserver")


@contextlib.contextmanager
def running(
    peer: Peer,
    folder: Path,
    more: Sequence[str] = (),
    *,
    our_etcd: bool = False,
    etcd_flags: Sequence[str] = (),
    checkout: Path | None = None,
) -> Iterator[Cluster]:
    """Runs a cluster with the benchmark's namespace while the block runs. `more` are further words of the apiserver's
    command line. `checkout` has the code of our apiserver, which then gets only the flags that it knows.
    """
    etcd_port, peer_port, port = free_port(), free_port(), free_port()
    master = install_master(folder / "master")
    (folder / "tokens.csv").write_text(f'{ADMIN_TOKEN},admin,1,"system:masters"\n{CLIENT_TOKEN},{CLIENT},2\n')
    client_url, peer_url = f"http://127.0.0.1:{etcd_port}", f"http://127.0.0.1:{peer_port}"
    member = (
        ["etcd"]
        if not our_etcd and peer is not Peer.OURS_ALL
        else [*server_python(), "-m", "k8sfromscratch.components.etcd"]
    )
    listen = [
        f"--listen-client-urls={client_url}",
        f"--advertise-client-urls={client_url}",
        f"--listen-peer-urls={peer_url}",
    ]
    etcd = [
        *member,
        "--name=default",
        f"--data-dir={folder}/etcd",
        *listen,
        f"--initial-advertise-peer-urls={peer_url}",
        f"--initial-cluster=default={peer_url}",
        *etcd_flags,
    ]
    if peer is Peer.UPSTREAM:
        program = [upstream_apiserver() or "kube-apiserver"]
    elif peer is Peer.OURS_IN_ONE:
        program = [*server_python(), "-m", "k8sfromscratch.embedded.control_plane", "kube-apiserver"]
    else:
        program = [*server_python(), "-m", "k8sfromscratch.components.apiserver"]
    flags = master.apiserver_argv(client_url, port, folder / "tokens.csv")
    if checkout:
        program = ["env", f"--chdir={checkout}", *program]
        known = re.findall(r"--[\w-]+", subprocess.check_output([*program, "--help"], text=True))
        flags = [flag for flag in flags if flag.partition("=")[0] in known]
    apiserver = [*program, *flags, *more]
    with (folder / "log").open("wb") as log, contextlib.ExitStack() as stack:
        started_s = time.monotonic()
        storage, server = (stack.enter_context(process(argv, log)) for argv in (etcd, apiserver))
        cluster = Cluster(folder, port, storage, server)
        _wait_ready(cluster)
        cluster.ready_s, cluster.ready_cpu_s = time.monotonic() - started_s, sum(cluster.cpu_s())
        _prepare(cluster)
        yield cluster


def write_kubeconfig(file: Path, port: int, ca_file: Path | None) -> Path:
    cluster = {"server": f"https://127.0.0.1:{port}"}
    trust = {"certificate-authority": str(ca_file)} if ca_file else {"insecure-skip-tls-verify": True}
    config = {
        "clusters": [{"name": "c", "cluster": {**cluster, **trust}}],
        "users": [{"name": "u", "user": {"token": ADMIN_TOKEN}}],
        "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
        "current-context": "x",
    }
    file.write_text(yaml.safe_dump(config))
    return file


def client_flags(kubeconfig: Path) -> list[str]:
    return [f"--kubeconfig={kubeconfig}", "--leader-elect=false", "--secure-port=0"]


def _wait_ready(cluster: Cluster) -> None:
    end_s = time.monotonic() + START_S
    while time.monotonic() < end_s:
        if cluster.etcd.poll() is not None or cluster.apiserver.poll() is not None:
            break
        with contextlib.suppress(OSError):
            cluster.request("/readyz")
            return
        time.sleep(0.01)
    raise SystemExit(f"the servers did not start:\n{(cluster.folder / 'log').read_text()[-4000:]}")


def _prepare(cluster: Cluster) -> None:
    """Creates the namespace's service account, unless a controller has done it, and the client's permissions."""
    cluster.request("/api/v1/namespaces", {"metadata": {"name": NAMESPACE}})
    try:
        cluster.request(f"/api/v1/namespaces/{NAMESPACE}/serviceaccounts", {"metadata": {"name": "default"}})
    except urllib.error.HTTPError as error:
        if error.code != 409:
            raise
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"}
    subject = {"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": CLIENT}
    cluster.request(
        "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
        {"metadata": {"name": CLIENT}, "roleRef": role, "subjects": [subject]},
    )
    end_s = time.monotonic() + START_S
    while time.monotonic() < end_s:
        with contextlib.suppress(urllib.error.HTTPError):
            cluster.request(f"/api/v1/namespaces/{NAMESPACE}/serviceaccounts/default", token=CLIENT_TOKEN)
            return
        time.sleep(0.1)
    raise SystemExit("the client's permissions did not take effect")
