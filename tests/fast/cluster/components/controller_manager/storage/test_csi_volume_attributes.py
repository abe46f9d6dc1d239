"""The sidecar of CSI drivers applies VolumeAttributesClasses."""

import pytest
from grpc import StatusCode

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.registry import (
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    STORAGE_CLASSES,
    VOLUME_ATTRIBUTES_CLASSES,
)
from k8sfromscratch.components.csi_sidecar.app import run_jobs
from k8sfromscratch.components.csi_sidecar.context import read_features
from k8sfromscratch.node_interfaces.csi.messages import messages
from k8sfromscratch.node_interfaces.csi.server import Rejected
from tests.support.fakes.direct_driver import DirectDriver

NAME = "example.com"


class Services:
    """A driver with volumes of a certain speed. It stores only the speed."""

    speed = ""

    async def Probe(self, request):
        return messages.ProbeResponse()

    async def GetPluginInfo(self, request):
        return messages.GetPluginInfoResponse(name=NAME)

    async def GetPluginCapabilities(self, request):
        capability = {"service": {"type": "CONTROLLER_SERVICE"}}
        return messages.GetPluginCapabilitiesResponse(capabilities=[capability])

    async def ControllerGetCapabilities(self, request):
        kinds = ("CREATE_DELETE_VOLUME", "MODIFY_VOLUME")
        return messages.ControllerGetCapabilitiesResponse(capabilities=[{"rpc": {"type": kind}} for kind in kinds])

    async def NodeGetCapabilities(self, request):
        return messages.NodeGetCapabilitiesResponse()

    async def CreateVolume(self, request):
        self.speed = request.mutable_parameters["speed"]
        return messages.CreateVolumeResponse(volume={"volume_id": "v", "capacity_bytes": 1 << 20})

    async def ControllerModifyVolume(self, request):
        if request.mutable_parameters["speed"] == "light":
            raise Rejected(StatusCode.INVALID_ARGUMENT, "this is too fast")
        self.speed = request.mutable_parameters["speed"]
        return messages.ControllerModifyVolumeResponse()


@pytest.fixture
def play_with_driver(play):
    def run(story):
        async def prepared(cluster):
            services = Services()
            driver = DirectDriver(services)
            jobs = run_jobs(cluster.client, cluster.env, driver, await read_features(driver), "", "")
            sidecar = cluster._tasks.create_task(jobs)
            await cluster.apply(STORAGE_CLASSES, "disks", provisioner=NAME)
            for speed in ("slow", "fast", "light"):
                await cluster.apply(VOLUME_ATTRIBUTES_CLASSES, speed, driverName=NAME, parameters={"speed": speed})
            spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
            spec |= {"storageClassName": "disks", "volumeAttributesClassName": "slow"}
            await cluster.apply(PERSISTENT_VOLUME_CLAIMS, "data", spec)
            await cluster.until(lambda: has_class(cluster, "slow"))
            assert services.speed == "slow"
            await story(cluster, services)
            sidecar.cancel()

        play(prepared, nodes=0)

    return run


async def select(cluster, name):
    patch = {"spec": {"volumeAttributesClassName": name}}
    await cluster.client.patch(PERSISTENT_VOLUME_CLAIMS, "data", patch, "default")


async def has_class(cluster, name):
    status = (await cluster.get(PERSISTENT_VOLUME_CLAIMS, "data"))["status"]
    return status.get("currentVolumeAttributesClassName") == name and "modifyVolumeStatus" not in status


def test_a_volume_gets_another_class(play_with_driver):
    async def story(cluster, services):
        await select(cluster, "fast")
        await cluster.until(lambda: has_class(cluster, "fast"))
        assert services.speed == "fast"
        (volume,) = await cluster.every(PERSISTENT_VOLUMES, None)
        assert volume["spec"]["volumeAttributesClassName"] == "fast"
        claim = await cluster.get(PERSISTENT_VOLUME_CLAIMS, "data")
        assert not is_condition_true(claim, "ModifyingVolume")
        await cluster.until(lambda: has_event(cluster, "VolumeModifySuccessful"))

    play_with_driver(story)


def test_a_rejected_class_is_reported_until_the_user_selects_another_one(play_with_driver):
    async def story(cluster, services):
        await select(cluster, "light")
        await cluster.until(lambda: has_event(cluster, "VolumeModifyFailed"))
        status = (await cluster.get(PERSISTENT_VOLUME_CLAIMS, "data"))["status"]
        expected = {"status": "Infeasible", "targetVolumeAttributesClassName": "light"}
        assert (services.speed, status["modifyVolumeStatus"]) == ("slow", expected)
        await select(cluster, "slow")
        await cluster.until(lambda: has_class(cluster, "slow"))

    play_with_driver(story)


async def has_event(cluster, reason):
    return reason in await cluster.reasons("data")
