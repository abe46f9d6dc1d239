"""Containers with persistent volumes: local directories, hostPath volumes and block devices."""

import os

import pytest

from k8sfromscratch.api.registry import NODES, PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES, PODS
from k8sfromscratch.volume_store.nfs import explain_missing_client
from tests.support.cluster.kubelet.persistent_volumes_on_containerd import (
    MOUNT,
    apply_bound_claim,
    hostname,
    on_node,
    using,
)


def test_data_outlives_the_pod(run_story, tmp_path):
    (tmp_path / "disk").mkdir()

    async def story(cluster):
        (node,) = (await cluster.client.list(NODES))["items"]
        affinity = on_node(node["metadata"]["labels"]["kubernetes.io/hostname"])
        await apply_bound_claim(cluster, "data", local={"path": str(tmp_path / "disk")}, nodeAffinity=affinity)
        for name in ("first", "second"):
            script = f"cat /data/names; echo {name} >>/data/names"
            await cluster.create(
                name,
                {"name": "app", "command": ["sh", "-c", script], **MOUNT},
                volumes=[using("data")],
                restartPolicy="Never",
            )
            await cluster.ended(name, "Succeeded")
        assert await cluster.log("second") == "first\n"
        await cluster.client.delete_collection(PERSISTENT_VOLUME_CLAIMS, "default")
        assert (tmp_path / "disk/names").read_text() == "first\nsecond\n"

    run_story(story)


def test_the_group_of_the_pod_can_write_and_others_are_unchanged(run_story, tmp_path):
    """An earlier pod has left a link to a file of the node. It must keep its owner."""
    outside = tmp_path / "outside"
    outside.write_text("a file of the node")
    (tmp_path / "disk/old/deep").mkdir(parents=True, mode=0o700)
    (tmp_path / "disk/old/deep/file").write_text("1")
    (tmp_path / "disk/link").symlink_to(outside)

    async def story(cluster):
        await apply_bound_claim(cluster, "data", hostPath={"path": str(tmp_path / "disk")})
        await apply_bound_claim(
            cluster, "local", local={"path": str(tmp_path / "disk")}, nodeAffinity=on_node(await hostname(cluster))
        )
        security = {"runAsUser": 1000, "runAsGroup": 1000, "fsGroup": 2000}
        for claim, expected in (("data", "Permission denied"), ("local", "")):
            await cluster.create(claim, {"name": "app", **MOUNT}, volumes=[using(claim)], securityContext=security)
            await cluster.running(claim)
            output = await cluster.exec(claim, "sh", "-c", "echo 2 >>/data/old/deep/file")
            assert expected in output if expected else not output, "a hostPath volume belongs to the node"
        assert (tmp_path / "disk/old/deep/file").read_text() == "12\n"
        assert outside.stat().st_gid == 0 and outside.stat().st_mode & 0o777 == 0o644

    run_story(story)


def test_a_pod_gets_the_group_of_its_volume(run_story, tmp_path):
    async def story(cluster):
        await apply_bound_claim(cluster, "data", hostPath={"path": str(tmp_path)})
        annotations = {"pv.beta.kubernetes.io/gid": "777"}
        await cluster.client.patch(PERSISTENT_VOLUMES, "data", {"metadata": {"annotations": annotations}})
        await cluster.create("web", {"name": "app", **MOUNT}, volumes=[using("data")])
        await cluster.running("web")
        assert "777" in (await cluster.exec("web", "id", "-G")).split()

    run_story(story)


def test_a_read_only_claim(run_story, tmp_path):
    (tmp_path / "disk").mkdir()

    async def story(cluster):
        await apply_bound_claim(cluster, "data", hostPath={"path": str(tmp_path / "disk")})
        await cluster.create("web", {"name": "app", **MOUNT}, volumes=[using("data", readOnly=True)])
        await cluster.running("web")
        assert "Read-only file system" in await cluster.exec("web", "touch", "/data/x")

    run_story(story)


@pytest.mark.parametrize(
    "spec, message",
    [
        ({"bound": False, "hostPath": {"path": "/"}}, "error processing PVC default/data: PVC is not bound"),
        (
            {"local": {"path": "/disk"}, "nodeAffinity": on_node("another")},
            'MountVolume.NodeAffinity check failed for volume "data" : no matching NodeSelectorTerms',
        ),
        ({"cephfs": {"monitors": ["m"]}}, "persistent volume data: its source is not supported"),
    ],
)
def test_a_volume_that_cannot_be_used_is_reported(run_story, spec, message):
    async def story(cluster):
        await apply_bound_claim(cluster, "data", **spec)
        await cluster.create("web", {"name": "app", **MOUNT}, volumes=[using("data")])
        await cluster.event_with("web", "FailedMount", message)

    run_story(story)


@pytest.mark.parametrize("is_claimed", [False, True])
def test_a_node_that_cannot_mount_nfs_reports_the_reason(run_story, is_claimed):
    """tests/search/provisioner/lab/storage/test_lab_nfs.py mounts volumes of a real server."""
    if not (reason := explain_missing_client()):
        pytest.skip("this machine can mount NFS volumes")

    async def story(cluster):
        source = {"server": "127.0.0.1", "path": "/srv"}
        if is_claimed:
            await apply_bound_claim(cluster, "data", nfs=source, mountOptions=["nfsvers=4.2"])
        volume = using("data") if is_claimed else {"name": "data", "nfs": {**source, "readOnly": True}}
        await cluster.create("web", {"name": "app", **MOUNT}, volumes=[volume])
        options = "nfsvers=4.2,addr=127.0.0.1" if is_claimed else "ro,addr=127.0.0.1,vers=4.2"
        await cluster.event_with("web", "FailedMount", f"{reason}mount -t nfs -o {options} 127.0.0.1:/srv ")
        await cluster.client.delete(PODS, "web", "default")
        await cluster.gone("web")

    run_story(story)


def test_a_missing_directory_is_reported_until_it_exists(run_story, tmp_path):
    async def story(cluster):
        affinity = on_node(await hostname(cluster))
        await apply_bound_claim(cluster, "data", local={"path": str(tmp_path / "disk")}, nodeAffinity=affinity)
        await cluster.create("web", {"name": "app", **MOUNT}, volumes=[using("data")])
        await cluster.event_with("web", "FailedMount", "does not exist")
        (tmp_path / "disk").mkdir()
        await cluster.running("web")

    run_story(story)


def test_a_block_device(run_story, loop_device):
    async def story(cluster):
        affinity = on_node(await hostname(cluster))
        await apply_bound_claim(cluster, "data", local={"path": loop_device}, volumeMode="Block", nodeAffinity=affinity)
        devices = {"volumeDevices": [{"name": "data", "devicePath": "/dev/disk"}]}
        await cluster.create("web", {"name": "app", **devices}, volumes=[using("data")])
        await cluster.running("web")
        assert await cluster.exec("web", "head", "-c", "5", "/dev/disk") == "hello"
        await cluster.exec("web", "sh", "-c", "printf HELLO | dd of=/dev/disk conv=notrunc,fsync")
        await cluster.create("wrong", {"name": "app", **MOUNT}, volumes=[using("data")])
        await cluster.event_with("wrong", "FailedMount", "has volumeMode Block, but is specified in volumeMounts")

    run_story(story)
    with open(loop_device, "rb") as device:
        assert os.pread(device.fileno(), 5, 0) == b"HELLO"
