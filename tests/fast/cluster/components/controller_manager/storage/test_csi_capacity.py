"""The sidecar of CSI drivers reports free space to the scheduler."""

from k8sfromscratch.api.registry import CSI_NODES, CSI_STORAGE_CAPACITIES, NODES, STORAGE_CLASSES
from k8sfromscratch.components.csi_sidecar.app import run_jobs
from k8sfromscratch.components.csi_sidecar.context import read_features
from k8sfromscratch.node_interfaces.csi.messages import messages
from tests.support.cluster.controller_manager.fixtures import select_controllers
from tests.support.fakes.direct_driver import DirectDriver

CONTROLLERS = select_controllers("nodelifecycle")
NAME, ZONE = "example.com", "example.com/zone"
MIB = 1 << 20


class Services:
    """A driver without volumes."""

    free_bytes = 5 * MIB

    async def Probe(self, request):
        return messages.ProbeResponse()

    async def GetPluginInfo(self, request):
        return messages.GetPluginInfoResponse(name=NAME)

    async def GetPluginCapabilities(self, request):
        kinds = ("CONTROLLER_SERVICE", "VOLUME_ACCESSIBILITY_CONSTRAINTS")
        return messages.GetPluginCapabilitiesResponse(capabilities=[{"service": {"type": kind}} for kind in kinds])

    async def ControllerGetCapabilities(self, request):
        return messages.ControllerGetCapabilitiesResponse(capabilities=[{"rpc": {"type": "GET_CAPACITY"}}])

    async def NodeGetCapabilities(self, request):
        return messages.NodeGetCapabilitiesResponse()

    async def GetCapacity(self, request):
        return messages.GetCapacityResponse(available_capacity=self.free_bytes)


def test_the_free_space_of_new_places_is_reported_at_once(play):
    """The sidecar starts before the driver has registered. A full minute would delay the first pods."""

    async def story(cluster):
        services = Services()
        driver = DirectDriver(services)
        features = await read_features(driver)
        sidecar = cluster._tasks.create_task(run_jobs(cluster.client, cluster.env, driver, features, "", "kube-system"))
        await cluster.until(lambda: cluster.get(NODES, "n1-1"))
        await cluster.client.patch(NODES, "n1-1", {"metadata": {"labels": {ZONE: "a"}}})
        entry = {"name": NAME, "nodeID": "n1-1", "topologyKeys": [ZONE]}
        await cluster.apply(CSI_NODES, "n1-1", {"drivers": [entry]})
        await cluster.apply(STORAGE_CLASSES, "first", provisioner=NAME)
        await cluster.until(lambda: has_capacities(cluster, {"first": "5Mi"}), timeout_s=5)
        await cluster.apply(STORAGE_CLASSES, "second", provisioner=NAME)
        await cluster.until(lambda: has_capacities(cluster, {"first": "5Mi", "second": "5Mi"}), timeout_s=5)
        services.free_bytes = 3 * MIB
        await cluster.until(lambda: has_capacities(cluster, {"first": "3Mi", "second": "3Mi"}), timeout_s=70)
        sidecar.cancel()

    async def has_capacities(cluster, expected):
        found = await cluster.every(CSI_STORAGE_CAPACITIES, "kube-system")
        return {capacity["storageClassName"]: capacity["capacity"] for capacity in found} == expected

    play(story, nodes=1, options=CONTROLLERS)
