"""The hash of a volume notices each difference, and a moved volume is bound to its claim again."""

import os
import subprocess
from pathlib import Path

import pytest

from k8sfromscratch import Cluster
from k8sfromscratch.machine_tool import volumes
from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.provisioning.volumes.decisions.local_volumes import build_moved

CLAIM = """
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data
  annotations: {volume.kubernetes.io/selected-node: node-1}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
"""
FILES = (
    "mkdir -p a/d && echo 1 >a/d/f && ln a/d/f a/hard && ln -s d a/soft && truncate -s 3M a/sparse && echo x >>a/sparse"
)


@pytest.mark.parametrize(
    ("change", "is_same"),
    [
        ("cp --sparse=never sparse dense && mv dense sparse", True),
        ("echo 2 >d/f", False),
        ("chmod 700 d", False),
        ("rm hard && cp -p d/f hard", False),
        ("ln -sfn e soft", False),
        ("truncate -s +1 sparse", False),
        ("printf y | dd of=sparse bs=1 seek=9 conv=notrunc", False),
        ("mkdir empty", False),
    ],
)
def test_the_hash_ignores_only_holes(tmp_path: Path, change: str, is_same: bool) -> None:
    script = f"{FILES} && cp -a a b && (cd b && {change}) && find . -exec touch -h -d @1 {{}} +"
    subprocess.run(["sh", "-c", script], cwd=tmp_path, check=True, capture_output=True)
    assert (volumes.digest("a", os.fspath(tmp_path)) == volumes.digest("b", os.fspath(tmp_path))) == is_same


def test_a_move_that_was_killed_after_the_deletion_continues(monkeypatch: pytest.MonkeyPatch) -> None:
    with Cluster(nodes=2) as cluster:
        api = Api(Path(cluster.kubeconfig))
        monkeypatch.setattr(volumes, "connect", lambda: api)
        cluster.apply(CLAIM)
        cluster.wait_for("pvc/data", lambda claim: claim["status"]["phase"] == "Bound")
        (before,), request = volumes.list_objects()["persistentvolumes"], api.request

        def request_until_creation(method: str, path: str, body: object = None) -> object:
            if (method, path) == ("POST", volumes.VOLUMES):
                raise InterruptedError
            return request(method, path, body)

        with monkeypatch.context() as killed, pytest.raises(InterruptedError):
            killed.setattr(api, "request", request_until_creation)
            volumes.begin_moves([build_moved(before, "node-2")])
            volumes.rebind(build_moved(before, "node-2"), "node-2")
        cluster.wait_for("pvc/data", lambda claim: claim["status"]["phase"] == "Lost")
        ((name, wanted),) = volumes.read_moves(api).items()
        for _ in range(2):
            volumes.rebind(wanted, "node-2")
        volumes.end_move(name)
        cluster.wait_for("pvc/data", lambda claim: claim["status"]["phase"] == "Bound")
        (after,) = volumes.list_objects()["persistentvolumes"]
        assert after["spec"] == wanted["spec"] != before["spec"] and volumes.read_moves(api) == {}
