"""`kfs envtest`: test suites for operators start the programs as they start upstream's.

KFS_UPSTREAM_ASSETS=FOLDER also runs the tests of the suites with upstream's etcd, kube-apiserver and kubectl in FOLDER.
"""

import base64
import json
import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.programs.operator_suites import RELEASES, ControlPlane, envtest, kube_api_test


def run_kfs(*argv: str, **environment: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-m", "k8sfromscratch.cli", "envtest", *argv],
        env={**os.environ, **environment},
        capture_output=True,
        text=True,
        check=False,
    )


def test_missing_kubectl_is_reported(tmp_path: Path) -> None:
    done = run_kfs("--dir", str(tmp_path), PATH=str(tmp_path))
    assert done.returncode == 0 and "kubectl is not installed" in done.stderr
    assert sorted(path.name for path in tmp_path.glob("k8s/*/*")) == ["etcd", "kube-apiserver"]


def test_folder_that_cannot_be_written_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    done = run_kfs("--dir", str(tmp_path / "file"))
    assert (done.returncode, done.stdout) == (1, "") and "cannot write to" in done.stderr
    assert done.stderr.count("\n") == 1


def write_assets(store: Path, *argv: str) -> Path:
    """Runs `kfs envtest` and returns the folder that it prints for envtest."""
    done = run_kfs("--dir", str(store), *argv)
    assert done.returncode == 0, done.stderr
    (assignment,) = shlex.split(done.stdout.splitlines()[0].removeprefix("export "))
    return Path(assignment.removeprefix("KUBEBUILDER_ASSETS="))


def test_programs_can_be_copied_and_run_in_any_folder(tmp_path: Path) -> None:
    """`setup-envtest sideload` copies them. Suites run in folders with files of their own."""
    assets = write_assets(tmp_path / "store with spaces")
    (tmp_path / "logging.py").write_text("raise SystemExit('imported the wrong module')")
    for program in ("etcd", "kube-apiserver"):
        copied = shutil.copy(assets / program, tmp_path / program)
        done = subprocess.run([copied, "--version"], cwd=tmp_path, capture_output=True, text=True, check=False)
        assert done.returncode == 0 and done.stdout.startswith(f"{program} v"), done.stderr


def test_default_folders_of_simple_and_complete_clusters_differ(tmp_path: Path) -> None:
    printed = [run_kfs(*argv, XDG_DATA_HOME=str(tmp_path)).stdout for argv in ([], ["--complete"])]
    assert f"export KUBE_API_TEST_DIR={tmp_path}/kfs/envtest\n" in printed[0]
    assert f"export KUBE_API_TEST_DIR={tmp_path}/kfs/envtest-complete\n" in printed[1]


UPSTREAM = os.environ.get("KFS_UPSTREAM_ASSETS")


@pytest.fixture(params=["ours", "upstream"] if UPSTREAM else ["ours"])
def assets(request: pytest.FixtureRequest, tmp_path: Path, needs: Callable[..., None]) -> Path:
    if request.param == "upstream":
        return Path(str(UPSTREAM))
    needs("kubectl")
    return write_assets(tmp_path / "store")


CUSTOM_RESOURCE = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "greetings.example.com"},
    "spec": {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"kind": "Greeting", "plural": "greetings", "singular": "greeting"},
        "versions": [
            {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
        ],
        # envtest sets this for each kind with several versions if the suite has webhooks.
        "conversion": {
            "strategy": "Webhook",
            "webhook": {
                "conversionReviewVersions": ["v1", "v1beta1"],
                "clientConfig": {"url": "https://127.0.0.1:9443/convert"},
            },
        },
    },
}


def use_as_operators_do(control_plane: ControlPlane) -> None:
    control_plane.kubectl("get", "namespace", "default")
    control_plane.kubectl("create", "--filename=-", stdin=json.dumps(CUSTOM_RESOURCE))
    control_plane.kubectl("wait", "--for=condition=Established", "crd/greetings.example.com", "--timeout=60s")
    greeting = {"apiVersion": "example.com/v1", "kind": "Greeting", "metadata": {"name": "hello"}}
    control_plane.kubectl("create", "--filename=-", stdin=json.dumps(greeting))
    control_plane.kubectl("create", "serviceaccount", "operator")
    token = control_plane.kubectl("create", "token", "operator").strip()
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}}
    reviewed = control_plane.kubectl("create", "--filename=-", "--output=json", stdin=json.dumps(review))
    assert json.loads(reviewed)["status"]["user"]["username"] == "system:serviceaccount:default:operator"


@pytest.mark.parametrize("release", RELEASES)
def test_envtest_of_a_release_of_controller_runtime(assets: Path, tmp_path: Path, release: str) -> None:
    with envtest(assets, tmp_path, release) as control_plane:
        use_as_operators_do(control_plane)
    assert control_plane.processes["kube-apiserver"].returncode == 0


def test_kube_api_test(assets: Path, tmp_path: Path) -> None:
    with kube_api_test(assets, tmp_path) as control_plane:
        use_as_operators_do(control_plane)


def test_complete_cluster_runs_deployments_and_signs_certificates(tmp_path: Path, needs: Callable[..., None]) -> None:
    needs("kubectl", "openssl")
    with envtest(write_assets(tmp_path / "store", "--complete"), tmp_path, "0.23") as control_plane:
        kubectl = control_plane.kubectl
        kubectl("create", "deployment", "web", "--image=nginx", "--replicas=2")
        kubectl("wait", "--for=condition=Available", "deployment/web", "--timeout=60s")
        assert "This container is simulated" in kubectl("logs", "deployment/web")
        kubectl("delete", "deployment", "web")
        kubectl("wait", "--for=delete", "pod", "--selector=app=web", "--timeout=60s")

        key, request, certificate = (tmp_path / f"jane.{suffix}" for suffix in ("key", "csr", "crt"))
        new_key = ["openssl", "req", "-new", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=jane"]
        subprocess.run([*new_key, "-keyout", key, "-out", request], check=True, capture_output=True)
        signing = {"signerName": "kubernetes.io/kube-apiserver-client", "usages": ["client auth"]}
        csr = {
            "apiVersion": "certificates.k8s.io/v1",
            "kind": "CertificateSigningRequest",
            "metadata": {"name": "jane"},
            "spec": {**signing, "request": base64.b64encode(request.read_bytes()).decode()},
        }
        kubectl("create", "--filename=-", stdin=json.dumps(csr))
        kubectl("certificate", "approve", "jane")
        kubectl("wait", "--for=jsonpath={.status.certificate}", "csr/jane", "--timeout=60s")
        issued = kubectl("get", "csr", "jane", "--output=jsonpath={.status.certificate}")
        certificate.write_bytes(base64.b64decode(issued))
        kubectl("config", "set-credentials", "jane", f"--client-certificate={certificate}", f"--client-key={key}")
        assert kubectl("auth", "whoami", "--user=jane", "--output=jsonpath={.status.userInfo.username}") == "jane"
