"""The control plane in one process rejects wrong flags and certificates."""

import base64
import re
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.client import KubeconfigError, load_kubeconfig
from k8sfromscratch.component_base.flags import FlagError
from k8sfromscratch.components.pki.app import ensure
from k8sfromscratch.components.pki.config import PkiSpec
from k8sfromscratch.embedded.control_plane.config import ControlPlaneFlags
from k8sfromscratch.embedded.control_plane.transport import connect_directly

USERS = {
    "admin": ("kubernetes-admin", ["system:masters"]),
    "controller-manager": ("system:kube-controller-manager", []),
    "scheduler": ("system:kube-scheduler", []),
}
SERVER = {
    "name": "apiserver",
    "authority": "ca",
    "common_name": "kube-apiserver",
    "usages": ["server"],
    "ip_addresses": ["127.0.0.1"],
}
SPEC = PkiSpec.model_validate(
    {
        "authorities": [{"name": "ca", "common_name": "ca"}, {"name": "other", "common_name": "other"}],
        "certificates": [
            SERVER,
            {"name": "stranger", "authority": "other", "common_name": "stranger", "usages": ["client"]},
            *(
                {
                    "name": name,
                    "authority": "ca",
                    "common_name": user,
                    "organizations": groups,
                    "usages": ["client"],
                }
                for name, (user, groups) in USERS.items()
            ),
        ],
        "key_pairs": [{"name": "sa"}],
    }
)


def write_kubeconfig(directory: Path, name: str, port: int) -> Path:
    def encode(file: str) -> str:
        return base64.b64encode((directory / file).read_bytes()).decode()

    cluster = {"server": f"https://127.0.0.1:{port}", "certificate-authority-data": encode("ca.crt")}
    user = {"client-certificate-data": encode(f"{name}.crt"), "client-key-data": encode(f"{name}.key")}
    config = {
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": cluster}],
        "users": [{"name": "u", "user": user}],
    }
    file = directory / f"{name}.kubeconfig"
    file.write_text(yaml.safe_dump(config))
    return file


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ([], "kube-apiserver is missing"),
        (["--v=2"], "the name of a part comes first"),
        (["kube-scheduler", "kube-scheduler"], "kube-scheduler comes twice"),
        (["kube-apiserver", "--etcd-server=x"], "kube-apiserver: unknown flag: --etcd-server"),
    ],
)
def test_a_wrong_command_line_is_explained(words: list[str], message: str) -> None:
    with pytest.raises(FlagError, match=re.escape(message)):
        ControlPlaneFlags.parse(words)


def test_a_certificate_of_another_authority_is_refused(tmp_path: Path) -> None:
    ensure(tmp_path, SPEC, datetime.now(UTC))
    access = load_kubeconfig(write_kubeconfig(tmp_path, "stranger", 1))
    with pytest.raises(KubeconfigError, match="no CA in --client-ca-file"):
        connect_directly(lambda request: None, str(tmp_path / "ca.crt"), access)
