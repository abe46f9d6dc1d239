"""Debian's NFS server for virtual machines with default settings: the class `shared`, and the published csi-driver-nfs.

The second test needs KFS_CSI_DRIVER_NFS, a folder with that driver's `deploy` directory, and with `images`: archives of the
images that its manifests name.
"""

import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.provisioning.providers.libvirt.box import Box
from tests.support.programs import libvirtd
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, run
from tests.support.provisioner.clusters.shared_volumes import create_claim, create_user, run_in
from tests.support.vm.day_two import TIMEOUT_S

pytestmark = [pytest.mark.vm, pytest.mark.timeout(4 * TIMEOUT_S)]
SERVER = """
set -e; export DEBIAN_FRONTEND=noninteractive
apt-get update; apt-get install --yes --no-install-recommends nfs-kernel-server
mkdir -p /srv/nfs /srv/squashed; chmod 777 /srv/squashed
printf '%s\\n' '/srv/nfs *(rw,no_subtree_check,no_root_squash)' '/srv/squashed *(rw,no_subtree_check)' >/etc/exports
exportfs -ra
"""
DRIVER_FILES = ("rbac-csi-nfs", "csi-nfs-driverinfo", "csi-nfs-controller", "csi-nfs-node", "crd-csi-snapshot")


@pytest.fixture
def create_lab(built_box: Box, needs: Callable[..., None], tmp_path: Path) -> Iterator[Callable[..., Cluster]]:
    """The master is also the server."""
    needs("libvirtd", "virsh", root=True)

    def create(**fields: object) -> Cluster:
        lab = Clusters(cleanup).lab(provider="libvirt", **fields)
        lab.apply(timeout_s=TIMEOUT_S)
        lab.ssh("master-1", SERVER)
        return lab

    with libvirtd.running(tmp_path), ExitStack() as cleanup:
        yield create


def share_a_file(cluster: Cluster, name: str, storage_class: str | None, *nodes: str) -> None:
    create_claim(cluster, name, storage_class=storage_class)
    for number, node in enumerate(nodes, 1):
        create_user(cluster, f"{name}{number}", name, node)
    run_in(cluster, f"{name}1", "echo one >/data/file", TIMEOUT_S)
    assert run_in(cluster, f"{name}2", "cat /data/file", TIMEOUT_S) == "one"


def test_two_nodes_share_files_through_restarts(create_lab: Callable[..., Cluster]) -> None:
    cluster = create_lab(workers=2)
    assert cluster.ssh("worker-1", "command -v mount.nfs", status=None) == ""
    address = cluster.access("master-1").address
    cluster.write(shared_storage=f"{address}:/srv/squashed")
    assert "no_root_squash" in cluster.kfs("apply", status=1, timeout_s=TIMEOUT_S).stderr
    cluster.write(shared_storage=f"{address}:/srv/nfs")
    cluster.apply(timeout_s=TIMEOUT_S)
    share_a_file(cluster, "web", None, "worker-1", "worker-2")
    cluster.ssh("master-1", "systemctl restart nfs-server")
    run_in(cluster, "web2", "echo two >>/data/file", TIMEOUT_S)
    cluster.kfs("stop", "worker-1")
    cluster.kfs("start", "worker-1", timeout_s=TIMEOUT_S)
    assert run_in(cluster, "web1", "cat /data/file", TIMEOUT_S).split() == ["one", "two"]


@pytest.mark.skipif("KFS_CSI_DRIVER_NFS" not in os.environ, reason="needs the programs of csi-driver-nfs")
def test_the_published_driver_runs_unchanged(create_lab: Callable[..., Cluster]) -> None:
    """One machine, because two cores cannot emulate three that run the driver's eight containers."""
    cluster = create_lab(control_plane="compact", backups=False)
    folder = Path(os.environ["KFS_CSI_DRIVER_NFS"]).absolute()
    for archive in (folder / "images").iterdir():
        load = [*cluster.program, "image", "load", f"--name={cluster.name}", str(archive)]
        run(load, env=cluster.environment, timeout_s=TIMEOUT_S)
    storage_class = {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": "nfs-csi"},
        "provisioner": "nfs.csi.k8s.io",
        "parameters": {"server": cluster.access("master-1").address, "share": "/srv/nfs"},
    }
    own = cluster.file.with_name("class.yaml")
    own.write_text(yaml.safe_dump(storage_class))
    cluster.write(manifests=[*(str(folder / "deploy" / f"{name}.yaml") for name in DRIVER_FILES), str(own)])
    cluster.apply(timeout_s=TIMEOUT_S)
    share_a_file(cluster, "driver", "nfs-csi", "master-1", "master-1")
