"""Containers with volumes of CSI drivers: a real driver on a Unix socket, real mounts and containerd."""

import asyncio
import json
from pathlib import Path

import pytest
from grpc import StatusCode

from k8sfromscratch.api.registry import (
    CSI_DRIVERS,
    CSI_NODES,
    NODES,
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    PODS,
    SECRETS,
    VOLUME_ATTACHMENTS,
)
from k8sfromscratch.components.kubelet.pods import pod_worker
from k8sfromscratch.components.kubelet.volumes import attachments, csi_drivers, plugin_registration
from k8sfromscratch.core.volumes.csi import attachment_name
from k8sfromscratch.node_interfaces.csi.messages import messages
from k8sfromscratch.node_interfaces.csi.server import Rejected, serve_driver, serve_registration
from tests.support.cluster.kubelet.csi_on_containerd import (
    NAME,
    apply_claim,
    create_csi_driver,
    delete,
    driver,
    registered,
)
from tests.support.cluster.kubelet.fixtures import NODE
from tests.support.cluster.kubelet.persistent_volumes_on_containerd import MOUNT, using
from tests.support.fakes.csi_driver import DirectoryDriver

__all__ = ["driver"]


async def drivers_of_node(cluster):
    return [
        driver for node in (await cluster.client.list(CSI_NODES))["items"] for driver in node["spec"]["drivers"] or ()
    ]


def test_volume_of_two_pods(run_story, driver):
    """The volume is staged once, and released after its last pod. The API lists the driver while it is registered."""

    async def story(cluster):
        await create_csi_driver(cluster)
        async with registered(cluster, driver):
            await apply_claim(cluster, mountOptions=["noatime"])
            await cluster.create("one", {"name": "app", **MOUNT}, volumes=[using("data")])
            await cluster.running("one")
            entry = {"name": NAME, "nodeID": "node-1", "topologyKeys": ["topology.example.com/zone"]}
            assert await drivers_of_node(cluster) == [{**entry, "allocatable": {"count": 7}}]
            node = await cluster.client.get(NODES, NODE)
            assert node["metadata"]["annotations"]["csi.volume.kubernetes.io/nodeid"] == f'{{"{NAME}":"node-1"}}'
            assert node["metadata"]["labels"]["topology.example.com/zone"] == "a"

            await cluster.create("two", {"name": "app", **MOUNT}, volumes=[using("data", readOnly=True)])
            await cluster.running("two")
            await cluster.exec("one", "sh", "-c", "echo hello >/data/file")
            assert await cluster.exec("two", "cat", "/data/file") == "hello\n"
            assert "Read-only" in await cluster.exec("two", "touch", "/data/file")
            assert (driver.root / "v1" / "file").read_text() == "hello\n"
            assert driver.methods() == ["NodeStageVolume", "NodePublishVolume", "NodePublishVolume"]
            (staged,), published = driver.requests("NodeStageVolume"), driver.requests("NodePublishVolume")
            assert staged.volume_capability.mount.mount_flags == ["noatime"]
            assert [request.readonly for request in published] == [False, True]
            uid = (await cluster.pod("one"))["metadata"]["uid"]
            expected = cluster.options.root / "pods" / uid / "volumes/kubernetes.io~csi/data/mount"
            assert Path(published[0].target_path) == expected
            assert published[0].staging_target_path == staged.staging_target_path

            await delete(cluster, "one", "two")
            await cluster.until(lambda: is_called(driver, "NodeUnstageVolume"))
            assert driver.methods()[3:] == ["NodeUnpublishVolume", "NodeUnpublishVolume", "NodeUnstageVolume"]

        async def is_removed():
            return await drivers_of_node(cluster) == []

        await cluster.until(is_removed)

    run_story(story)


def test_the_pod_of_a_driver_mounts_directories_of_the_kubelet(run_story):
    """Published manifests require that these exist before the first driver is installed."""

    async def story(cluster):
        root = cluster.options.root
        volumes = [
            {"name": name.replace("_", "-"), "hostPath": {"path": str(root / name), "type": "Directory"}}
            for name in ("plugins", "plugins_registry", "pods")
        ]
        await cluster.create("driver", {"name": "app"}, volumes=volumes)
        await cluster.running("driver")

    run_story(story)


def test_the_number_of_volumes_is_updated(run_story, driver, monkeypatch):
    monkeypatch.setattr(csi_drivers, "NODE_CHECK_S", 0.1)

    async def story(cluster):
        await create_csi_driver(cluster, nodeAllocatableUpdatePeriodSeconds=10)
        async with registered(cluster, driver):
            for expected in (7, 5):

                async def is_reported(expected=expected):
                    found = await drivers_of_node(cluster)
                    return found and found[0]["allocatable"] == {"count": expected}

                await cluster.until(is_reported)
                driver.volumes_max = 5

    run_story(story)


async def is_called(driver, method, count=1):
    return len(driver.requests(method)) >= count


async def apply_secret(cluster, name, **data):
    body = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "namespace": "default"}}
    await cluster.client.create(SECRETS, {**body, "stringData": data})


def test_the_driver_gets_secrets_and_facts_about_the_pod(run_story, driver):
    """A volume of a claim, and one that is defined in the pod's spec."""
    audience = "https://vault.example.com"

    async def story(cluster):
        modes = {"volumeLifecycleModes": ["Persistent", "Ephemeral"]}
        await create_csi_driver(cluster, podInfoOnMount=True, tokenRequests=[{"audience": audience}], **modes)
        await apply_secret(cluster, "stage", key="s")
        await apply_secret(cluster, "publish", key="p")
        references = {
            "nodeStageSecretRef": {"namespace": "default", "name": "stage"},
            "nodePublishSecretRef": {"namespace": "default", "name": "publish"},
        }
        async with registered(cluster, driver):
            await apply_claim(cluster, csi={"volumeAttributes": {"size": "1"}, **references})
            inline = {"driver": NAME, "volumeAttributes": {"size": "2"}, "nodePublishSecretRef": {"name": "publish"}}
            mounts = [*MOUNT["volumeMounts"], {"name": "own", "mountPath": "/own"}]
            volumes = [using("data"), {"name": "own", "csi": inline}]
            await cluster.create("web", {"name": "app", "volumeMounts": mounts}, volumes=volumes)
            await cluster.running("web")
            uid = (await cluster.pod("web"))["metadata"]["uid"]

            (staged,) = driver.requests("NodeStageVolume")
            assert (dict(staged.secrets), dict(staged.volume_context)) == ({"key": "s"}, {"size": "1"})
            published = {r.volume_context["size"]: r for r in driver.requests("NodePublishVolume")}
            for size, is_ephemeral in (("1", "false"), ("2", "true")):
                context = dict(published[size].volume_context)
                tokens = json.loads(context.pop("csi.storage.k8s.io/serviceAccount.tokens"))
                assert tokens[audience].keys() == {"token", "expirationTimestamp"}
                prefix = "csi.storage.k8s.io"
                assert context == {
                    "size": size,
                    f"{prefix}/pod.name": "web",
                    f"{prefix}/pod.namespace": "default",
                    f"{prefix}/pod.uid": uid,
                    f"{prefix}/serviceAccount.name": "default",
                    f"{prefix}/ephemeral": is_ephemeral,
                }
                assert dict(published[size].secrets) == {"key": "p"}
            assert published["2"].staging_target_path == ""
            assert published["2"].volume_id.startswith("csi-")

    run_story(story)


def test_a_volume_waits_for_its_attachment(run_story, driver):
    """The kubelet first reports that it uses the volume, so that the controller does not detach it."""
    unique = f"kubernetes.io/csi/{NAME}^v1"

    async def status_of_node(cluster):
        return (await cluster.client.get(NODES, NODE))["status"]

    async def story(cluster):
        async with registered(cluster, driver):
            await apply_claim(cluster)
            await cluster.create("web", {"name": "app", **MOUNT}, volumes=[using("data")])

            async def is_reported():
                return (await status_of_node(cluster)).get("volumesInUse") == [unique]

            async def is_released():
                return "volumesInUse" not in await status_of_node(cluster)

            await cluster.until(is_reported)
            assert driver.methods() == []
            body = {
                "apiVersion": "storage.k8s.io/v1",
                "kind": "VolumeAttachment",
                "metadata": {"name": attachment_name(NAME, "v1", NODE)},
                "spec": {"attacher": NAME, "nodeName": NODE, "source": {"persistentVolumeName": "data"}},
            }
            attachment = await cluster.client.create(VOLUME_ATTACHMENTS, body)
            attached = {**attachment, "status": {"attached": True, "attachmentMetadata": {"disk": "7"}}}
            await cluster.client.update(VOLUME_ATTACHMENTS, attached, subresource="status")
            patch = {"status": {"volumesAttached": [{"name": unique, "devicePath": ""}]}}
            await cluster.client.patch(NODES, NODE, patch, subresource="status")
            await cluster.running("web")
            contexts = [
                r.publish_context for r in (*driver.requests("NodeStageVolume"), *driver.requests("NodePublishVolume"))
            ]
            assert [dict(context) for context in contexts] == [{"disk": "7"}] * 2
            assert (await status_of_node(cluster))["volumesInUse"] == [unique]
            await delete(cluster, "web")
            await cluster.until(is_released)
            assert driver.methods()[-1] == "NodeUnstageVolume"

    run_story(story)


def test_a_node_with_too_many_volumes_rejects_the_pod(run_story, driver, monkeypatch):
    """A controller can then create another pod, for which the scheduler knows the new limit."""
    monkeypatch.setattr(attachments, "ATTACH_TIMEOUT_S", 0.5)

    async def story(cluster):
        await create_csi_driver(cluster, attachRequired=True, nodeAllocatableUpdatePeriodSeconds=600)
        async with registered(cluster, driver):
            await cluster.until(lambda: drivers_of_node(cluster))
            await apply_claim(cluster)
            body = {
                "apiVersion": "storage.k8s.io/v1",
                "kind": "VolumeAttachment",
                "metadata": {"name": attachment_name(NAME, "v1", NODE)},
                "spec": {"attacher": NAME, "nodeName": NODE, "source": {"persistentVolumeName": "data"}},
            }
            attachment = await cluster.client.create(VOLUME_ATTACHMENTS, body)
            error = {"message": "too many volumes", "errorCode": 8}
            failed = {**attachment, "status": {"attached": False, "attachError": error}}
            await cluster.client.update(VOLUME_ATTACHMENTS, failed, subresource="status")
            driver.volumes_max = 5
            await cluster.create("web", {"name": "app", **MOUNT}, volumes=[using("data")])

            async def is_rejected():
                status = (await cluster.pod("web"))["status"]
                return status if status.get("phase") == "Failed" else None

            status = await cluster.until(is_rejected)
            assert status["reason"] == "VolumeAttachmentLimitExceeded"
            assert status["message"].startswith("Pod was rejected: Node has reached its volume attachment limit")
            assert (await drivers_of_node(cluster))[0]["allocatable"] == {"count": 5}

    run_story(story)


def test_block_device(run_story, driver, loop_device):
    (driver.root / "v1").rmdir()
    (driver.root / "v1").symlink_to(loop_device)

    async def story(cluster):
        await create_csi_driver(cluster)
        async with registered(cluster, driver):
            await apply_claim(cluster, volumeMode="Block")
            devices = {"volumeDevices": [{"name": "data", "devicePath": "/dev/disk"}]}
            await cluster.create("web", {"name": "app", **devices}, volumes=[using("data")])
            await cluster.running("web")
            assert await cluster.exec("web", "head", "-c", "5", "/dev/disk") == "hello"
            uid = (await cluster.pod("web"))["metadata"]["uid"]
            (published,) = driver.requests("NodePublishVolume")
            plugin = cluster.options.root / "plugins/kubernetes.io/csi/volumeDevices"
            assert published.target_path == str(plugin / "publish/data" / uid)
            assert published.staging_target_path == str(plugin / "staging/data")
            assert published.volume_capability.HasField("block")
            await delete(cluster, "web")
            await cluster.until(lambda: is_called(driver, "NodeUnstageVolume"))

            async def is_clean():
                return not [path for path in plugin.rglob("*") if path.name not in ("publish", "staging")]

            await cluster.until(is_clean)

    run_story(story)


@pytest.mark.parametrize("by_driver, gid", [(False, 2000), (True, 0)])
def test_fs_group(run_story, driver, by_driver, gid):
    """The kubelet changes the group of the files, or a driver with VOLUME_MOUNT_GROUP does it."""
    if by_driver:
        driver.capabilities = (messages.NodeServiceCapability.RPC.VOLUME_MOUNT_GROUP,)

    async def story(cluster):
        await create_csi_driver(cluster, fsGroupPolicy="File")
        async with registered(cluster, driver):
            await apply_claim(cluster)
            security = {"fsGroup": 2000}
            await cluster.create("web", {"name": "app", **MOUNT}, volumes=[using("data")], securityContext=security)
            await cluster.running("web")
            (published,) = driver.requests("NodePublishVolume")
            assert published.volume_capability.mount.volume_mount_group == ("2000" if by_driver else "")
            assert (driver.root / "v1").stat().st_gid == gid

    run_story(story)


def test_errors_are_reported_until_the_driver_succeeds(run_story, driver):
    async def story(cluster):
        await create_csi_driver(cluster)
        await apply_claim(cluster)
        await cluster.create("web", {"name": "app", **MOUNT}, volumes=[using("data")])
        missing = f'MountVolume.SetUp failed for volume "data" : driver name {NAME} not found in the list of registered'
        await cluster.event_with("web", "FailedMount", missing)
        driver.errors["NodeStageVolume"] = Rejected(StatusCode.INTERNAL, "the disk is broken")
        async with registered(cluster, driver):
            text = 'MountVolume.MountDevice failed for volume "data" : rpc error: code = Internal desc = the disk is broken'
            await cluster.event_with("web", "FailedMount", text)
            driver.errors.clear()
            await cluster.running("web")
            inline = {"name": "own", "csi": {"driver": NAME}}
            mount = {"name": "own", "mountPath": "/own"}
            await cluster.create("inline", {"name": "app", "volumeMounts": [mount]}, volumes=[inline])
            await cluster.event_with("inline", "FailedMount", f'volume mode "Ephemeral" not supported by driver {NAME}')

    run_story(story)


def test_a_volume_that_the_driver_no_longer_knows_is_released(run_story, driver):
    """The driver was killed after it had released and deleted the volume, and before it could answer."""
    storage = DirectoryDriver(driver.root)

    async def story(cluster):
        await create_csi_driver(cluster)
        async with registered(cluster, driver):
            await apply_claim(cluster)
            await cluster.create("web", {"name": "app", **MOUNT}, volumes=[using("data")])
            await cluster.running("web")
            (published,) = driver.requests("NodePublishVolume")
            await storage.NodeUnpublishVolume(published)
            await storage.NodeUnstageVolume(published)
            for method in ("NodeUnpublishVolume", "NodeUnstageVolume"):
                driver.errors[method] = Rejected(StatusCode.NOT_FOUND, "the volume v1 does not exist")
            await delete(cluster, "web")

            async def is_clean():
                return not Path(published.staging_target_path).exists()

            await cluster.until(is_clean)
            assert driver.methods()[2:] == ["NodeUnpublishVolume", "NodeUnstageVolume"]

    run_story(story)


def test_a_killed_driver_registers_again_at_the_first_attempt(run_story, driver, monkeypatch):
    """The sidecar node-driver-registrar ends if the kubelet reports an error, and Kubernetes restarts it with a delay."""
    monkeypatch.setattr(plugin_registration, "SCAN_S", 0.02)
    endpoint, statuses = driver.root / "csi.sock", []

    async def story(cluster):
        async def are_reported(count):
            return len(statuses) == count

        def serve_sidecar():
            socket = cluster.options.root / "plugins_registry" / "dir.sock"
            return serve_registration(socket, NAME, endpoint, statuses.append)

        await create_csi_driver(cluster)
        await apply_claim(cluster)
        async with serve_sidecar():
            async with serve_driver(endpoint, driver):
                await cluster.until(lambda: are_reported(1))
            await cluster.create("web", {"name": "app", **MOUNT}, volumes=[using("data")])
            await cluster.event_with("web", "FailedMount", "rpc error: code = Unavailable")
            async with serve_driver(endpoint, driver), serve_sidecar():
                await cluster.until(lambda: are_reported(2))
                assert statuses == ["", ""]
                await cluster.running("web")
                await delete(cluster, "web")

    run_story(story)


def test_a_driver_that_hangs_delays_only_its_own_volumes(run_story, driver, tmp_path):
    """A pod that is deleted during the mount ends after the driver has answered, and its volume is released."""
    (tmp_path / "s" / "v1").mkdir(parents=True)
    slow = DirectoryDriver(tmp_path / "s", name="slow.example.com")
    answer = slow.delays["NodePublishVolume"] = asyncio.Event()

    async def story(cluster):
        await create_csi_driver(cluster)
        await cluster.client.create(
            CSI_DRIVERS,
            {
                "apiVersion": "storage.k8s.io/v1",
                "kind": "CSIDriver",
                "metadata": {"name": slow.name},
                "spec": {"attachRequired": False},
            },
        )
        async with registered(cluster, slow, driver):
            await apply_claim(cluster, "slow", csi={"driver": slow.name})
            await apply_claim(cluster)
            await cluster.create("slow", {"name": "app", **MOUNT}, volumes=[using("slow")])
            await cluster.until(lambda: is_called(slow, "NodePublishVolume"))
            await cluster.create("web", {"name": "app", **MOUNT}, volumes=[using("data")])
            await cluster.running("web")
            await cluster.client.delete(PODS, "slow", "default")
            await delete(cluster, "web")
            assert slow.methods() == ["NodeStageVolume", "NodePublishVolume"]
            answer.set()
            await cluster.gone("slow")
            await cluster.until(lambda: is_called(slow, "NodeUnstageVolume"))
            assert slow.methods()[2:] == ["NodeUnpublishVolume", "NodeUnstageVolume"]

    run_story(story)


def test_a_restarted_kubelet_releases_the_volumes_of_ended_pods(run_story, driver):
    async def story(cluster):
        await create_csi_driver(cluster)
        async with registered(cluster, driver):
            await apply_claim(cluster)
            for name in ("stays", "ends"):
                await cluster.create(name, {"name": "app", **MOUNT}, volumes=[using("data")])
                await cluster.running(name)
            await cluster.stop_kubelet()
            await cluster.client.delete(PODS, "ends", "default", grace_period_s=0)
            await cluster.start_kubelet()
            await cluster.until(lambda: is_called(driver, "NodeUnpublishVolume"))
            assert await cluster.exec("stays", "touch", "/data/x") == ""
            assert "NodeUnstageVolume" not in driver.methods()
            await delete(cluster, "stays")
            await cluster.until(lambda: is_called(driver, "NodeUnstageVolume"))

    run_story(story)


def test_volumes_are_published_again_if_the_driver_requires_it(run_story, driver, monkeypatch):
    monkeypatch.setattr(pod_worker, "REFRESH_S", 1.0)

    async def story(cluster):
        await create_csi_driver(cluster, requiresRepublish=True)
        async with registered(cluster, driver):
            await apply_claim(cluster)
            await cluster.create("web", {"name": "app", **MOUNT}, volumes=[using("data")])
            await cluster.running("web")
            await cluster.until(lambda: is_called(driver, "NodePublishVolume", 3))
            assert len(driver.requests("NodeStageVolume")) == 1

    run_story(story)


def test_a_volume_grows_while_a_pod_uses_it(run_story, driver, monkeypatch):
    """The resizer has extended the storage, and the node must extend the file system."""
    monkeypatch.setattr(pod_worker, "REFRESH_S", 1.0)
    driver.capabilities = (*driver.capabilities, messages.NodeServiceCapability.RPC.EXPAND_VOLUME)

    async def story(cluster):
        await create_csi_driver(cluster)
        async with registered(cluster, driver):
            await apply_claim(cluster)
            claim = await cluster.client.get(PERSISTENT_VOLUME_CLAIMS, "data", "default")
            claim["status"] = {"phase": "Bound", "capacity": {"storage": "1Gi"}}
            await cluster.client.update(PERSISTENT_VOLUME_CLAIMS, claim, subresource="status")
            await cluster.create("web", {"name": "app", **MOUNT}, volumes=[using("data")])
            await cluster.running("web")
            assert not driver.requests("NodeExpandVolume")

            driver.errors["NodeExpandVolume"] = Rejected(StatusCode.INTERNAL, "busy")
            await cluster.client.patch(PERSISTENT_VOLUMES, "data", {"spec": {"capacity": {"storage": "2Gi"}}})
            await cluster.event_with("web", "FileSystemResizeFailed", "MountVolume.NodeExpandVolume failed for")
            driver.errors.clear()

            async def has_grown():
                claim = await cluster.client.get(PERSISTENT_VOLUME_CLAIMS, "data", "default")
                return claim["status"] if claim["status"]["capacity"] == {"storage": "2Gi"} else None

            status = await cluster.until(has_grown)
            assert not status.get("conditions") and not status.get("allocatedResourceStatuses")
            request = driver.requests("NodeExpandVolume")[-1]
            assert request.capacity_range.required_bytes == 2 << 30
            assert request.volume_path == driver.requests("NodePublishVolume")[0].target_path
            await cluster.event_with("web", "FileSystemResizeSuccessful", "MountVolume.NodeExpandVolume succeeded")

    run_story(story)
