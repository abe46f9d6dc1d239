"""Runs the real kubectl against our servers, over TLS.

    kubectl, release            etcd and apiserver as processes, without controllers and nodes: tests of the API
    live, live_release          `kfs up` with controllers, scheduler and simulated nodes: tests of their work
    containers/conftest.py      also a kubelet and containerd: tests of logs, exec and similar commands

The environment variable KFS_KUBECTL selects the releases of kubectl: `1.34,1.37`, or `all` for those on the machine.
The default is a recent release.

`kubectl` and `live` are the newest of these releases. This is sufficient for most commands, because they only send
requests to the API. `release` and `live_release` run a test once for each selected release. Tests use them if releases
differ, for example in the patch that they send, in their discovery, OpenAPI or streaming protocol, in the version of
the kinds that they create, or in their output. The docstring of such a test explains the difference.
"""

import base64
import contextlib
import json
import ssl
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime
from itertools import count
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import NameOID

from k8sfromscratch.api.registry import NAMESPACES, SERVICE_ACCOUNTS
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.provisioning.errors import ProvisioningError
from tests.support.programs.clients import ensure_release
from tests.support.programs.kubectl import RELEASES, Kubectl
from tests.support.programs.ports import free_port
from tests.support.requirements import skip_or_fail

START_TIMEOUT_S = 180
LIVE_NODES = 3
NODE = "machine"
"""The node of the real kubelet."""
_TOKEN = "the-administrator"
_KUBELET = """
import dataclasses, runpy
from k8sfromscratch.components.kubelet import options

def use_own_logs(*arguments, read=options.options_from):
    found = read(*arguments)
    return dataclasses.replace(found, log_root=found.root.with_name("pod-logs"), log_links=None)

options.options_from = use_own_logs
runpy.run_module("k8sfromscratch.components.kubelet", run_name="__main__")
"""
"""Kubelets of parallel tests cannot share /var/log/pods, because each deletes the logs of pods that it does not know."""


@dataclass
class Cluster:
    """The processes of a cluster by name. They keep their ports and data after a restart."""

    folder: Path
    etcd_port: int
    peer_port: int
    port: int
    processes: dict[str, subprocess.Popen[bytes]] = field(default_factory=dict)

    def start(self, name: str, *words: str) -> None:
        program = ("-c", _KUBELET) if name == "kubelet" else ("-m", f"k8sfromscratch.components.{name}")
        with (self.folder / f"{name}.log").open("ab") as log:
            command = [sys.executable, *program, *words]
            self.processes[name] = subprocess.Popen(command, stdout=log, stderr=log)

    def start_etcd(self) -> None:
        url, peer = f"http://127.0.0.1:{self.etcd_port}", f"http://127.0.0.1:{self.peer_port}"
        peers = (
            f"--listen-peer-urls={peer}",
            f"--initial-advertise-peer-urls={peer}",
            f"--initial-cluster=default={peer}",
        )
        self.start(
            "etcd",
            f"--data-dir={self.folder}/etcd",
            f"--listen-client-urls={url}",
            f"--advertise-client-urls={url}",
            *peers,
        )

    def start_kubelet(self, runtime: str) -> None:
        """Starts a real kubelet with the container runtime at this endpoint. The system chooses its port."""
        self.start(
            "kubelet",
            f"--kubeconfig={write_kubeconfig(self.folder / 'kubelet.kubeconfig', self, {'token': NODE})}",
            f"--hostname-override={NODE}",
            "--node-ip=127.0.0.1",
            "--address=127.0.0.1",
            "--port=0",
            "--healthz-port=0",
            f"--container-runtime-endpoint={runtime}",
            f"--root-dir={self.folder}/kubelet",
            f"--tls-cert-file={self.folder}/kubelet.crt",
            f"--tls-private-key-file={self.folder}/kubelet.key",
            f"--client-ca-file={self.folder}/ca.crt",
            # The tests must not depend on the disk of this machine. If it is nearly full, a kubelet deletes images.
            "--eviction-hard=memory.available<10Mi",
            "--image-gc-high-threshold=100",
        )

    def start_apiserver(self) -> None:
        self.start(
            "apiserver",
            f"--etcd-servers=http://127.0.0.1:{self.etcd_port}",
            "--bind-address=127.0.0.1",
            f"--secure-port={self.port}",
            f"--tls-cert-file={self.folder}/server.crt",
            f"--tls-private-key-file={self.folder}/server.key",
            f"--client-ca-file={self.folder}/ca.crt",
            f"--token-auth-file={self.folder}/tokens.csv",
            "--authorization-mode=Node,RBAC",
            "--service-account-issuer=https://kubernetes.default.svc",
            f"--service-account-signing-key-file={self.folder}/sa.key",
            f"--kubelet-client-certificate={self.folder}/kubelet-client.crt",
            f"--kubelet-client-key={self.folder}/kubelet-client.key",
            f"--kubelet-certificate-authority={self.folder}/ca.crt",
            "--kubelet-preferred-address-types=InternalIP",
        )

    def wait_ready(self) -> None:
        context = ssl.create_default_context(cafile=str(self.folder / "ca.crt"))
        end = time.monotonic() + START_TIMEOUT_S
        while time.monotonic() < end:
            for name, process in self.processes.items():
                if process.poll() is not None:
                    raise AssertionError(f"{name} ended: {self.read_log(name)}")
            try:
                with urllib.request.urlopen(f"https://127.0.0.1:{self.port}/readyz", context=context, timeout=5):
                    return
            except (urllib.error.URLError, OSError):
                with contextlib.suppress(subprocess.TimeoutExpired):
                    process.wait(0.05)  # the last process can also end instead of becoming ready
        raise AssertionError(f"not ready: {self.read_log('apiserver')}")

    def read_log(self, name: str) -> str:
        return (self.folder / f"{name}.log").read_text()

    def stop(self, *names: str) -> None:
        """Stops these processes, or all."""
        stopping = [self.processes.pop(name) for name in list(self.processes) if name in names or not names]
        for process in reversed(stopping):
            process.terminate()
        for process in stopping:
            try:
                process.wait(15)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()


def _write_pki(folder: Path) -> None:
    now = datetime.now(UTC)
    ca_key = pki.make_key()
    ca = pki.issue(pki.Spec("kubernetes-ca", usages=(), ca=True), ca_key, None, now)
    (folder / "ca.crt").write_bytes(pki.certificate_pem(ca))
    for name, spec in {
        "server": pki.Spec("kube-apiserver", ip_addresses=("127.0.0.1",), usages=("server",)),
        "kubelet": pki.Spec(f"system:node:{NODE}", ip_addresses=("127.0.0.1",), usages=("server",)),
        "kubelet-client": pki.Spec(
            "kube-apiserver-kubelet-client", organizations=("system:masters",), usages=("client",)
        ),
        "ann": pki.Spec("ann", organizations=("developers",), usages=("client",)),
    }.items():
        key = pki.make_key()
        (folder / f"{name}.crt").write_bytes(pki.certificate_pem(pki.issue(spec, key, pki.Authority(ca, ca_key), now)))
        (folder / f"{name}.key").write_bytes(pki.key_pem(key))
    (folder / "sa.key").write_bytes(pki.key_pem(pki.make_key()))
    (folder / "tokens.csv").write_text(
        f'{_TOKEN},admin,1,"system:masters"\n{NODE},system:node:{NODE},2,"system:nodes"\n'
    )


def write_kubeconfig(path: Path, cluster: Cluster, user: dict[str, str]) -> Path:
    authority = base64.b64encode((cluster.folder / "ca.crt").read_bytes()).decode()
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [
            {
                "name": "c",
                "cluster": {"server": f"https://127.0.0.1:{cluster.port}", "certificate-authority-data": authority},
            }
        ],
        "users": [{"name": "u", "user": user}],
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "current-context": "c",
    }
    path.write_text(json.dumps(config))
    return path


@pytest.fixture(scope="session")
def programs() -> None:
    """Provides the selected releases of kubectl."""
    for name, path in RELEASES.items():
        if not path.exists():
            try:
                ensure_release(name)
            except ProvisioningError as error:
                skip_or_fail(f"kubectl {name}: {error}")


@pytest.fixture(scope="session")
def cluster(programs: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    made = Cluster(tmp_path_factory.mktemp("cluster"), free_port(), free_port(), free_port())
    _write_pki(made.folder)
    made.start_etcd()
    made.start_apiserver()
    try:
        made.wait_ready()
        yield made
    finally:
        made.stop()


@pytest.fixture(scope="session")
def admin(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Kubectl:
    config = write_kubeconfig(cluster.folder / "admin.kubeconfig", cluster, {"token": _TOKEN})
    return Kubectl(config, tmp_path_factory.mktemp("home"))


@pytest.fixture(scope="session")
def live_admin(programs: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Kubectl]:
    """The administrator of `kfs up`, which has controllers, a scheduler and three simulated nodes."""
    command = [sys.executable, "-m", "k8sfromscratch.cli", "up", f"--nodes={LIVE_NODES}", f"--token={_TOKEN}"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            assert process.stdout.readline().startswith("ready in ")
            admin = Kubectl(
                Path(process.stdout.readline().strip().partition("KUBECONFIG=")[2]), tmp_path_factory.mktemp("home")
            )
            with admin.start("get", "nodes", "--watch", "--no-headers") as nodes:
                ready: set[str] = set()
                while len(ready) < LIVE_NODES:
                    name, status = nodes.line().split()[:2]
                    ready |= {name} if status == "Ready" else set()
            for name in ready:
                admin.wait_until_untainted(name)
            yield admin
        finally:
            process.terminate()


_NUMBERS = count()


def _create_namespace(admin: Kubectl, *, account: bool) -> Kubectl:
    """Creates the namespace with requests to the API.

    Two commands of kubectl for each test would take a third of the time.
    """
    name = f"test-{next(_NUMBERS)}"
    made = admin.but(namespace=name)
    made.ask(NAMESPACES.path(), {"metadata": {"name": name}})
    if account:
        made.ask(SERVICE_ACCOUNTS.path(name), {"metadata": {"name": "default"}})
    # Otherwise a controller creates it. Until then, the apiserver rejects pods.
    while not made.ask(SERVICE_ACCOUNTS.path(name))["items"]:
        threading.Event().wait(0.02)
    return made


@pytest.fixture
def kubectl(admin: Kubectl) -> Kubectl:
    """The newest kubectl. It has administrator permissions and a new namespace with a default service account."""
    return _create_namespace(admin, account=True)


@pytest.fixture
def live(live_admin: Kubectl) -> Iterator[Kubectl]:
    """The newest kubectl in a cluster with controllers and simulated nodes. The namespace is deleted after the test."""
    made = _create_namespace(live_admin, account=False)
    yield made
    made.ask(NAMESPACES.path(name=made.namespace), method="DELETE")


@pytest.fixture(params=list(RELEASES))
def release(request: pytest.FixtureRequest, kubectl: Kubectl) -> Kubectl:
    """Runs the test with each selected release of kubectl."""
    return kubectl.but(release=request.param)


@pytest.fixture(params=list(RELEASES))
def live_release(request: pytest.FixtureRequest, live: Kubectl) -> Kubectl:
    return live.but(release=request.param)


@pytest.fixture
def unprivileged(cluster: Cluster, kubectl: Kubectl) -> Kubectl:
    """kubectl of a user with a client certificate and without permissions, in the same namespace."""
    user = {"client-certificate": str(cluster.folder / "ann.crt"), "client-key": str(cluster.folder / "ann.key")}
    return kubectl.but(kubeconfig=write_kubeconfig(cluster.folder / "ann.kubeconfig", cluster, user))


@pytest.fixture(scope="session")
def signing_request() -> str:
    """A certificate signing request of the user eve in the group developers, as base64."""
    subject = x509.Name(
        [x509.NameAttribute(NameOID.ORGANIZATION_NAME, "developers"), x509.NameAttribute(NameOID.COMMON_NAME, "eve")]
    )
    request = x509.CertificateSigningRequestBuilder().subject_name(subject).sign(pki.make_key(), hashes.SHA256())
    return base64.b64encode(request.public_bytes(Encoding.PEM)).decode()
