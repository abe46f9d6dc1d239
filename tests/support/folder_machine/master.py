"""Lets a machine in a folder reach our real apiserver, and run our real etcd."""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from k8sfromscratch.components.backup import etcd_tool
from k8sfromscratch.components.pki.app import ensure
from k8sfromscratch.components.pki.config import PkiSpec
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.embedded.python_api.threaded import BlockingCluster
from k8sfromscratch.machine_tool import layout
from tests.support.folder_machine.machine import FolderMachine
from tests.support.programs.etcd_process import WITHIN_S

NETWORK = f"127.{192 + os.getpid() // 256 % 63}.{os.getpid() % 256}"
"""The ports of etcd are fixed, so each test process has its own addresses."""
CERTIFICATES = f"{layout.PKI}/etcd"


def join_cluster(machine: FolderMachine, cluster: BlockingCluster) -> None:
    machine.install_python()
    machine.write(layout.SUPER_ADMINISTRATOR, Path(cluster.kubeconfig).read_text(), 0o600)


@contextmanager
def run_member(machine: FolderMachine, name: str) -> Iterator[None]:
    """Runs the only member of a new etcd, and installs its unit and that of an apiserver that uses it."""
    peer = {"name": "peer", "authority": "ca", "common_name": "peer", "usages": ["server", "client"]}
    spec = {
        "authorities": [{"name": "ca", "common_name": "ca"}],
        "certificates": [peer | {"ip_addresses": [machine.address]}],
    }
    pki = machine / CERTIFICATES
    ensure(pki, PkiSpec.model_validate(spec), datetime.now(UTC))
    client_url = _build_client_url(machine)
    peer_url = layout.build_peer_url(machine.address)
    flags = [f"--name={name}", f"--data-dir={machine / layout.ETCD_DATA}", "--unsafe-no-fsync", "--log-level=error"]
    flags += [f"--listen-client-urls={client_url}", f"--advertise-client-urls={client_url}"]
    flags += [f"--listen-peer-urls={peer_url}", f"--initial-advertise-peer-urls={peer_url}"]
    flags += [f"--initial-cluster={name}={peer_url}"]
    for prefix in ("--", "--peer-"):
        flags += [f"{prefix}cert-file={pki}/peer.crt", f"{prefix}key-file={pki}/peer.key"]
        flags += [f"{prefix}trusted-ca-file={pki}/ca.crt", f"{prefix}client-cert-auth"]
    machine.install_service("etcd", *flags)
    machine.install_service(
        "kube-apiserver",
        f"--etcd-servers=https://127.0.0.1:{layout.ETCD_CLIENT_PORT},{client_url}",
        *(f"--etcd-cafile={pki}/ca.crt", f"--etcd-certfile={pki}/peer.crt", f"--etcd-keyfile={pki}/peer.key"),
        f"--encryption-provider-config={machine / layout.ENCRYPTION}",
    )
    with subprocess.Popen([sys.executable, "-m", "k8sfromscratch.components.etcd", *flags]) as process:
        try:
            call_member(machine, "KV/Range", m.RangeRequest(key=b"a"), m.RangeResponse)
            yield
        finally:
            process.kill()


def call_member(machine: FolderMachine, method: str, request: Any, response: Any) -> Any:
    """Waits until the member listens."""
    access = etcd_tool.read_access(machine / layout.UNITS / "kube-apiserver.service")
    with etcd_tool.connect(_build_client_url(machine), access) as channel:
        rpc = channel.unary_unary(f"/etcdserverpb.{method}")
        return response.FromString(rpc(request.SerializeToString(), WITHIN_S, wait_for_ready=True))


def _build_client_url(machine: FolderMachine) -> str:
    return f"https://{machine.address}:{layout.ETCD_CLIENT_PORT}"
