"""Starts this release with data that earlier releases have written, and continues to work with it.

Each file `data/release-VERSION.tar.xz` comes from `write`, and contains two folders:

embedded/       data of `kfs up --data-dir`: a Deployment, a custom resource, an object with a finalizer and others
etcd-member/    data of the component etcd, which was killed: keys, a compaction, a lease, a user and a role
"""

import json
import tarfile
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.programs.etcd_process import EtcdProcess
from tests.support.programs.kfs_process import kfs_up

DATA = Path(__file__).parent / "data"
RELEASES = sorted(path.name for path in DATA.glob("*.tar.xz"))


@pytest.fixture(params=RELEASES)
def written(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    with tarfile.open(DATA / request.param) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)  # Debian 12's Python has no filters
        archive.extractall(tmp_path)
    return tmp_path


def test_a_cluster_continues_with_the_data_of_an_earlier_release(written: Path, needs: Callable[..., None]) -> None:
    needs("kubectl")
    with kfs_up(written, "--data-dir", str(written / "embedded")) as up:
        shop = ("kubectl", "--namespace=shop")
        up.run(*shop, "rollout", "status", "deployment/web", "--timeout=60s")
        up.run(*shop, "scale", "deployment/web", "--replicas=3")
        up.run(*shop, "wait", "deployment/web", "--for=jsonpath={.status.readyReplicas}=3", "--timeout=60s")
        shelf = json.loads(up.run(*shop, "get", "shelves", "first", "-o", "json"))
        assert shelf["spec"] == {"size": 3}
        assert up.run(*shop, "get", "secret", "password", "-o", "jsonpath={.data.password}") == "ZXhhbXBsZQ=="
        assert up.run(*shop, "get", "configmap", "settings", "-o", "jsonpath={.metadata.deletionTimestamp}")
        up.run(*shop, "patch", "configmap", "settings", "--type=merge", "-p", '{"metadata":{"finalizers":null}}')
        assert "NotFound" in up.fails(*shop, "get", "configmap", "settings")
        up.run("kubectl", "delete", "namespace", "shop", "--timeout=60s")


def test_an_etcd_member_continues_with_the_data_of_an_earlier_release(
    written: Path, needs: Callable[..., None]
) -> None:
    needs("etcdctl")
    with EtcdProcess(written / "etcd-member", name="m1") as etcd:
        assert etcd.ctl("get", "a").split() == ["a", "two"]
        assert etcd.ctl("get", "b") == ""
        assert len(etcd.ctl("get", "--prefix", "--keys-only", "dir/").split()) == 5
        assert "has been compacted" in etcd.ctl("get", "a", "--rev=2", fails=True)
        (lease,) = [line for line in etcd.ctl("lease", "list").splitlines() if not line.startswith("found")]
        assert etcd.ctl("lease", "timetolive", lease, "--keys").count("leased") == 1
        assert "root" in etcd.ctl("user", "list") and "[dir/, dir0)" in etcd.ctl("role", "get", "reader")
