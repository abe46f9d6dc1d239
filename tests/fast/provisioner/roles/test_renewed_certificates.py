"""A deployment keeps the certificates that a machine has renewed, and repairs all other changes of their files."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.pki.app import read_authority
from k8sfromscratch.core.lifecycle.renewal import find_certificate, replace_certificate
from k8sfromscratch.provisioning.cluster.key_directory import read_key_set
from k8sfromscratch.roles import node
from tests.support.deploys.run import cluster_data, run_role
from tests.support.deploys.simulated_host import SimulatedHost

SERVING, PROXY = "/etc/kubernetes/pki/kubelet.crt", "/etc/kubernetes/kube-proxy.kubeconfig"


@pytest.fixture
def worker(tmp_path: Path) -> SimulatedHost:
    machine = SimulatedHost("worker-1", "192.0.2.101", ["workers"], cluster_data(tmp_path))
    deploy(machine)
    return machine


def deploy(worker: SimulatedHost) -> list[str]:
    return run_role(node.node, worker, [SimulatedHost("master-1", "192.0.2.11", ["masters"], worker.data)])


def renew(worker: SimulatedHost, text: str, days: int, key: pki.PrivateKey | None = None) -> str:
    keys, held = read_key_set(Path(worker.data["pki_directory"])), find_certificate(text)
    assert keys and held
    authority = read_authority(keys.files, "ca")
    signer = pki.Authority(authority.certificate, key or authority.key)
    return replace_certificate(text, pki.extend(held, signer, timedelta(days=days), datetime.now(UTC)))


def test_a_renewal_is_no_drift_even_if_the_control_host_has_renewed_too(worker: SimulatedHost) -> None:
    for path in (SERVING, PROXY):
        worker.files[path] = renew(worker, worker.files[path], 300)
    assert deploy(worker) == []
    keys = read_key_set(Path(worker.data["pki_directory"]))
    own = Path(worker.data["pki_directory"], "kube-proxy.crt")
    own.write_text(expiring := renew(worker, own.read_text(), 1))
    assert deploy(worker) == []
    assert own.read_text() != expiring and read_key_set(Path(worker.data["pki_directory"])) == keys


def test_other_changes_are_repaired_without_a_restart(worker: SimulatedHost) -> None:
    serving, proxy = (worker.files[path] for path in (SERVING, PROXY))
    for path, content in (
        (SERVING, renew(worker, serving, 10)),
        (SERVING, renew(worker, serving, 3000)),
        (SERVING, renew(worker, serving, 300, pki.make_key())),
        (SERVING, "damaged"),
        (PROXY, renew(worker, proxy, 300).replace("6443", "1")),
    ):
        worker.files[path] = content
        assert deploy(worker) == [f"write {path}"]
