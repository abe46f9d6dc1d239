"""What a node can do with the token of its provisioner for local volumes, with the roles and policies of the manifest."""

import asyncio
import copy

import pytest
import yaml
from prometheus_client import CollectorRegistry

from k8sfromscratch.api.errors import Forbidden, Invalid
from k8sfromscratch.api.registry import EVENTS, NODES, PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES, PODS, RESOURCES
from k8sfromscratch.api.registry import STORAGE_CLASSES as CLASSES
from k8sfromscratch.api.volume_fields import LOCAL_NODE, LOCAL_PROVISIONER, SELECTED_NODE
from k8sfromscratch.components.apiserver.decisions.authz.impersonation import NODE_NAME_EXTRA
from k8sfromscratch.components.local_volumes.backend import SimulatedDirectories
from k8sfromscratch.components.local_volumes.provisioner import Provisioner
from k8sfromscratch.core.identity.access import UserInfo
from k8sfromscratch.core.volumes.provisioning import build_annotations, build_node_affinity, build_volume, volume_name
from k8sfromscratch.provisioning.files import render
from tests.support.cluster.controller_manager.fixtures import VOLUME_CONTROLLERS
from tests.support.cluster.controller_manager.local_path_provisioner import apply_pod, claim_spec, is_empty, running

OWN, OTHER = "n1-1", "n2-1"
ROOT = "/var/lib/k8sfromscratch/volumes"
OWNERS = [{"apiVersion": "v1", "kind": "Node", "name": "gone", "uid": "1"}]


class NodeDirectories(SimulatedDirectories):
    async def create(self, name):
        await super().create(name)
        return {"local": {"path": f"{ROOT}/{name}"}}


def client_of(cluster, node):
    extra = {NODE_NAME_EXTRA: (node,)} if node else {}
    return cluster.acting_as(UserInfo("system:serviceaccount:kube-system:local-path-provisioner", extra=extra))


async def install(cluster, *nodes):
    """Applies the manifest, and starts the provisioners of these nodes instead of its DaemonSet."""
    for manifest in yaml.safe_load_all(render("manifests/local-path.yaml.j2", image="i")):
        if manifest["kind"] != "DaemonSet":
            await cluster.client.create(next(r for r in RESOURCES if r.kind == manifest["kind"]), manifest)
    await cluster.apply(CLASSES, "at-once", provisioner=LOCAL_PROVISIONER)
    await asyncio.sleep(1)
    provisioners = (
        Provisioner(client_of(cluster, n), cluster.env, LOCAL_PROVISIONER, NodeDirectories([n]), CollectorRegistry())
        for n in nodes
    )
    return [cluster._tasks.create_task(provisioner.run()) for provisioner in provisioners]


async def apply_claim(cluster, name, node=None, **spec):
    """Returns the claim after the controllers and provisioners have handled it."""
    metadata = {"annotations": {SELECTED_NODE: node} if node else {}}
    await cluster.apply(PERSISTENT_VOLUME_CLAIMS, name, claim_spec(**spec), metadata=metadata)
    await asyncio.sleep(5)
    return await cluster.get(PERSISTENT_VOLUME_CLAIMS, name)


async def build_own_volume(cluster, claim):
    source = {"local": {"path": f"{ROOT}/{volume_name(claim)}"}}
    return build_volume(claim, await cluster.get(CLASSES, "local-path"), source, await cluster.get(NODES, OWN))


def change(obj, path, value):
    """Returns a copy with another value at the path, or without the field if the value is None."""
    changed = part = copy.deepcopy(obj)
    *above, last = path.split(" ")
    for key in above:
        part = part.setdefault(key, {})
    part[last] = value
    if value is None:
        del part[last]
    return changed


async def assert_denied(request):
    with pytest.raises((Invalid, Forbidden), match="ValidatingAdmissionPolicy 'local-path-provisioner"):
        await request


def test_the_policies_allow_the_work_of_the_provisioner(play):
    async def story(cluster):
        tasks = await install(cluster, OWN, OTHER)
        assert (await apply_claim(cluster, "early", storageClassName="at-once"))["status"]["phase"] == "Bound"
        unsupported = await apply_claim(cluster, "block", OWN, volumeMode="Block")
        assert SELECTED_NODE not in unsupported["metadata"].get("annotations", {})
        await apply_claim(cluster, "data")
        await apply_pod(cluster, "data")
        await cluster.until(lambda: running(cluster, "data"))
        assert "ProvisioningSucceeded" in await cluster.reasons("data")
        await cluster.client.delete(PODS, "data", "default")
        for name in ("early", "data"):
            await cluster.client.delete(PERSISTENT_VOLUME_CLAIMS, name, "default")
        await cluster.until(lambda: is_empty(cluster, []), timeout_s=50)
        for task in tasks:
            task.cancel()

    play(story, options=VOLUME_CONTROLLERS)


def test_a_node_creates_only_volumes_in_the_form_of_its_provisioner(play):
    async def story(cluster):
        await install(cluster)
        volume, client = await build_own_volume(cluster, await apply_claim(cluster, "a", OWN)), client_of(cluster, OWN)
        name, other_source = volume["metadata"]["name"], change(volume, "spec local", None)
        driver = {"driver": "d", "volumeHandle": "h", "nodePublishSecretRef": {"name": "s", "namespace": "default"}}
        for wrong in (
            change(other_source, "spec hostPath", {"path": "/srv"}),
            change(other_source, "spec csi", driver),
            change(volume, "spec local path", "/srv"),
            change(volume, "spec local path", f"{ROOT}/pvc-1"),
            change(volume, "spec local fsType", "ext4"),
            change(volume, "spec mountOptions", ["ro"]),
            change(volume, "spec volumeMode", "Block"),
            change(volume, "spec accessModes", ["ReadWriteMany"]),
            change(volume, "spec claimRef", None),
            change(volume, "spec claimRef uid", None),
            change(volume, "spec claimRef uid", "1"),
            change(volume, "spec nodeAffinity", build_node_affinity(await cluster.get(NODES, OTHER))),
            change(volume, f"metadata annotations {LOCAL_NODE}", OTHER),
            change(volume, "metadata annotations pv.beta.kubernetes.io/gid", "0"),
            change(volume, "metadata labels", {"a": "b"}),
            change(volume, "metadata ownerReferences", OWNERS),
            change(volume, "metadata finalizers", ["example.com/stay"]),
        ):
            await assert_denied(client.create(PERSISTENT_VOLUMES, wrong))
        for stranger in (OTHER, None):
            await assert_denied(client_of(cluster, stranger).create(PERSISTENT_VOLUMES, volume))
        assert (await client.create(PERSISTENT_VOLUMES, volume))["metadata"]["name"] == name

    play(story, options=VOLUME_CONTROLLERS)


def test_a_node_changes_no_foreign_volume_and_no_volume_in_use(play):
    async def story(cluster):
        tasks = await install(cluster, OWN, OTHER)
        claims = [await apply_claim(cluster, node, node) for node in (OWN, OTHER)]
        for task in tasks:
            task.cancel()
        client = client_of(cluster, OWN)
        for claim in claims:
            volume = await cluster.get(PERSISTENT_VOLUMES, claim["spec"]["volumeName"])
            await assert_denied(client.delete(PERSISTENT_VOLUMES, volume["metadata"]["name"]))
            await assert_denied(client.update(PERSISTENT_VOLUMES, change(volume, "spec claimRef uid", "1")))
            await assert_denied(client.update(PERSISTENT_VOLUME_CLAIMS, change(claim, "metadata labels", {"a": "b"})))
            with pytest.raises(Forbidden):
                await client.update(PERSISTENT_VOLUMES, change(volume, "status phase", "Failed"), subresource="status")
            await cluster.client.delete(PERSISTENT_VOLUME_CLAIMS, claim["metadata"]["name"], "default")
        await asyncio.sleep(5)
        own, foreign = [await cluster.get(PERSISTENT_VOLUMES, volume_name(claim)) for claim in claims]
        await assert_denied(client.delete(PERSISTENT_VOLUMES, foreign["metadata"]["name"]))
        await assert_denied(
            client.update(PERSISTENT_VOLUMES, change(foreign, f"metadata annotations {LOCAL_NODE}", OWN))
        )
        own = change(own, "metadata finalizers", ["kubernetes.io/pv-protection"])
        for path, value in (("spec claimRef", None), (f"metadata annotations {LOCAL_NODE}", OTHER)):
            await assert_denied(client.update(PERSISTENT_VOLUMES, change(own, path, value)))
        await client.update(PERSISTENT_VOLUMES, own)

    play(story, options=VOLUME_CONTROLLERS)


def test_a_node_only_selects_itself_for_claims_with_immediate_binding(play):
    async def story(cluster):
        await install(cluster)
        client, selected = client_of(cluster, OWN), f"metadata annotations {SELECTED_NODE}"
        early, foreign = (
            await apply_claim(cluster, "a", storageClassName="at-once"),
            await apply_claim(cluster, "b", OTHER),
        )
        await cluster.apply(CLASSES, "late", provisioner=LOCAL_PROVISIONER, volumeBindingMode="WaitForFirstConsumer")
        own = await apply_claim(cluster, "returned", OWN, storageClassName="late")
        await assert_denied(client.update(PERSISTENT_VOLUME_CLAIMS, change(own, selected, None)))
        await client.update(PERSISTENT_VOLUME_CLAIMS, change(own, "metadata annotations", build_annotations(own, None)))
        reset = change(await apply_claim(cluster, "reset-by-user", OTHER), selected, None)
        reset = await cluster.client.update(PERSISTENT_VOLUME_CLAIMS, reset)
        for wrong in (
            change(early, selected, OTHER),
            change(early, "spec volumeName", "other"),
            change(early, "metadata ownerReferences", OWNERS),
            change(early, "metadata finalizers", None),
            change(early, "metadata annotations a", "b"),
            change(foreign, selected, OWN),
            change(foreign, "metadata annotations", build_annotations(foreign, None)),
            change(reset, selected, OWN),
            change(await apply_claim(cluster, "waiting-late", storageClassName="late"), selected, OWN),
            change(await cluster.get(PERSISTENT_VOLUME_CLAIMS, "returned"), selected, OWN),
            change(await apply_claim(cluster, "waiting"), selected, OWN),
        ):
            await assert_denied(client.update(PERSISTENT_VOLUME_CLAIMS, wrong))
        await client.update(PERSISTENT_VOLUME_CLAIMS, change(early, selected, OWN))

    play(story, options=VOLUME_CONTROLLERS)


def test_an_upgrade_removes_the_parameters_of_the_policy(play):
    """An extension apiserver may not list their kind, and would never become ready. Upgrades are merge patches."""
    name = "local-path-provisioner-claims"
    old_fields: dict[str, dict[str, object]] = {
        "ValidatingAdmissionPolicy": {"paramKind": {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass"}},
        "ValidatingAdmissionPolicyBinding": {"paramRef": {"selector": {}, "parameterNotFoundAction": "Deny"}},
    }

    async def story(cluster):
        await install(cluster)
        for manifest in yaml.safe_load_all(render("manifests/local-path.yaml.j2", image="i")):
            if manifest["metadata"]["name"] == name:
                resource, old = next(r for r in RESOURCES if r.kind == manifest["kind"]), old_fields[manifest["kind"]]
                await cluster.client.patch(resource, name, {"spec": old})
                assert old.keys().isdisjoint((await cluster.client.patch(resource, name, manifest))["spec"])

    play(story, options=VOLUME_CONTROLLERS)


@pytest.mark.parametrize("node, spec", [(None, {}), (OTHER, {}), (OWN, {"storageClassName": "foreign"})])
def test_a_volume_that_the_claim_did_not_request_is_not_bound(play, node, spec):
    async def story(cluster):
        await install(cluster)
        await cluster.apply(CLASSES, "foreign", provisioner="example.com/other")
        volume = await build_own_volume(cluster, await apply_claim(cluster, "data", node, **spec))
        await client_of(cluster, OWN).create(PERSISTENT_VOLUMES, volume)
        await asyncio.sleep(5)
        assert (await cluster.get(PERSISTENT_VOLUME_CLAIMS, "data"))["status"]["phase"] == "Pending"
        assert "FailedBinding" in await cluster.reasons("data")

    play(story, options=VOLUME_CONTROLLERS)


def test_a_node_writes_only_its_own_events(play):
    async def story(cluster):
        await install(cluster)
        about = {"kind": "PersistentVolumeClaim", "namespace": "default", "name": "a"}
        source, client = {"component": LOCAL_PROVISIONER, "host": OWN}, client_of(cluster, OWN)
        event = {"metadata": {"name": "e", "namespace": "default"}, "involvedObject": about, "source": source}
        for path, value in (("source host", OTHER), ("source component", "kubelet"), ("involvedObject kind", "Pod")):
            await assert_denied(client.create(EVENTS, change(event, path, value)))
        await client.create(EVENTS, event)
        await client.patch(EVENTS, "e", {"count": 2}, "default")
        await assert_denied(client_of(cluster, OTHER).patch(EVENTS, "e", {"source": {"host": OTHER}}, "default"))

    play(story, options=VOLUME_CONTROLLERS)
