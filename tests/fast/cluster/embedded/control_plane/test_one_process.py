"""The control plane in one process rejects wrong flags and certificates."""

import re
from datetime import UTC, datetime
from pathlib import Path

import pytest

from k8sfromscratch.client import KubeconfigError, load_kubeconfig
from k8sfromscratch.component_base.flags import FlagError
from k8sfromscratch.components.pki.app import ensure
from k8sfromscratch.embedded.control_plane.config import ControlPlaneFlags
from k8sfromscratch.embedded.control_plane.transport import connect_directly
from tests.support.cluster.embedded.one_process import SPEC, write_kubeconfig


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
