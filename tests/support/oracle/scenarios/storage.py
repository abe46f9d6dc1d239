"""Binding, reclaiming, expansion, protection and attachment of volumes."""

from tests.support.oracle.objects import HOST
from tests.support.oracle.trial import Trial, scenario

storage = scenario(quiet_s=2.5)  # upstream's binder looks at waiting claims only periodically; here every 4 s
BOTH = "pv pvc"


async def volume(trial: Trial, name, size="1Gi", modes=("ReadWriteOnce",), meta=None, **spec):
    source = {} if {"csi", "local", "nfs"} & set(spec) else {"hostPath": {"path": "/srv/x"}}
    return await trial.add(
        "pv",
        name,
        {
            "capacity": {"storage": size},
            "accessModes": list(modes),
            "storageClassName": trial.own("class"),
            **source,
            **spec,
        },
        meta,
    )


async def claim(trial: Trial, name="c", size="1Gi", modes=("ReadWriteOnce",), **spec):
    return await trial.add(
        "pvc",
        name,
        {
            "accessModes": list(modes),
            "storageClassName": trial.own("class"),
            "resources": {"requests": {"storage": size}},
            **spec,
        },
    )


async def bound(trial: Trial):
    await trial.until(lambda: trial.all("pvc").get("c", {}).get("status", {}).get("phase") == "Bound")
    await trial.settle()


def uses(name="c"):
    return [{"name": "v", "persistentVolumeClaim": {"claimName": name}}]


@storage
async def pv_smallest_fit(trial: Trial):
    for name, size in (("small", "1Gi"), ("large", "9Gi"), ("fits", "3Gi"), ("decimal", "2G")):
        await volume(trial, name, size)
    await trial.settle()
    await claim(trial, size="2Gi")
    await trial.record("bound", BOTH)


@storage
async def pv_fewest_access_modes(trial: Trial):
    await volume(trial, "many", "1Gi", ["ReadWriteOnce", "ReadWriteMany"])
    await volume(trial, "one", "5Gi")
    await trial.settle()
    await claim(trial)
    await trial.record("bound", BOTH)


@storage
async def pv_selector_and_mode(trial: Trial):
    await volume(trial, "block", volumeMode="Block", meta={"labels": {"x": "y"}})
    await volume(trial, "plain")
    await claim(trial, selector={"matchLabels": {"x": "y"}})
    await trial.record("none fits", BOTH)
    await trial.patch("pv", "plain", metadata={"labels": {"x": "y"}})
    await trial.record("labelled", BOTH, wait_s=2)


@storage
async def pv_reserved_for_claim(trial: Trial):
    await volume(trial, "mine", "5Gi", claimRef={"namespace": trial.namespace, "name": "c"}, storageClassName="other")
    await volume(trial, "tiny", "1Mi", claimRef={"namespace": trial.namespace, "name": "d"})
    await trial.settle()
    await claim(trial)
    await claim(trial, "d")
    await trial.record("reserved", BOTH)


@storage
async def pv_named_by_claims(trial: Trial):
    await volume(trial, "v")
    await trial.settle()
    await claim(trial, "big", "5Gi", volumeName=trial.own("v"))
    await claim(trial, "absent", volumeName=trial.own("none"))
    await trial.settle()
    await claim(trial, volumeName=trial.own("v"))
    await trial.settle()
    await claim(trial, "second", volumeName=trial.own("v"))
    await trial.record("one bound", BOTH)


@storage
async def pv_released_and_bound_again(trial: Trial):
    await volume(trial, "v", persistentVolumeReclaimPolicy="Retain")
    await claim(trial)
    await bound(trial)
    await trial.delete("pvc", "c")
    await trial.until(lambda: trial.all("pv")[trial.own("v")]["status"]["phase"] == "Released")
    await claim(trial)
    await trial.record("released", BOTH)
    await trial.set("pv", "v", claimRef={"uid": None, "resourceVersion": None})
    await trial.record("bound again", BOTH, wait_s=2)


@storage
async def pv_reclaim_delete(trial: Trial):
    await volume(trial, "nfs", persistentVolumeReclaimPolicy="Delete", nfs={"server": "192.0.2.1", "path": "/x"})
    await volume(
        trial, "csi", persistentVolumeReclaimPolicy="Delete", csi={"driver": "example.com", "volumeHandle": "h"}
    )
    for name in ("nfs", "csi"):
        await claim(trial, name, volumeName=trial.own(name))
    await trial.record("bound", BOTH, wait_s=2)
    for name in ("nfs", "csi"):
        await trial.delete("pvc", name)
    await trial.record("released", BOTH, wait_s=2)


@storage
async def pv_deleted_while_bound(trial: Trial):
    await volume(trial, "v")
    await claim(trial)
    await bound(trial)
    await trial.delete("pv", "v")
    await trial.record("protected", BOTH)
    await trial.patch("pv", "v", metadata={"finalizers": None})
    await trial.record("lost", BOTH)


@storage
async def pvc_used_by_ended_pod(trial: Trial):
    await volume(trial, "v")
    await claim(trial)
    await trial.pod("p", volumes=uses(), restartPolicy="Never")
    await trial.until(lambda: trial.all("pod").get("p", {}).get("status", {}).get("phase") == "Running")
    await trial.report("p", code=0)
    await trial.delete("pvc", "c")
    await trial.record("pod has ended", BOTH)
    await trial.delete("pod", "p")
    await trial.record("pod is gone", BOTH)


@storage
async def pvc_external_provisioner(trial: Trial):
    await claim(trial)
    await trial.record("no class", BOTH)
    await trial.add("sc", "class", provisioner="example.com/disk")
    await trial.record("class", BOTH, wait_s=2)
    created = trial.all("pvc")["c"]["metadata"]
    await volume(
        trial,
        "v",
        "2Gi",
        claimRef={"namespace": trial.namespace, "name": "c", "uid": created["uid"]},
        meta={"annotations": {"pv.kubernetes.io/provisioned-by": "example.com/disk"}},
    )
    await trial.record("provisioned", BOTH)


@storage
async def pvc_default_class_comes_later(trial: Trial):
    await claim(trial, storageClassName=None)
    await trial.record("no class", BOTH)
    await trial.add(
        "sc",
        "class",
        provisioner="example.com/disk",
        meta={"annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
    )
    await trial.record("default", BOTH, wait_s=2)


@storage
async def pvc_expansion(trial: Trial):
    await trial.add("sc", "class", provisioner="example.com", allowVolumeExpansion=True)
    await volume(trial, "v", csi={"driver": "example.com", "volumeHandle": "h"})
    await trial.settle()
    await claim(trial)
    await trial.settle()
    await trial.set("pvc", "c", resources={"requests": {"storage": "2Gi"}})
    await trial.record("asked", BOTH)
    await trial.set("pv", "v", capacity={"storage": "2Gi"})
    await trial.record("volume has grown", BOTH)


@storage
async def pvc_first_consumer_local(trial: Trial):
    await trial.nodes(2)
    await trial.add("sc", "class", provisioner="kubernetes.io/no-provisioner", volumeBindingMode="WaitForFirstConsumer")
    for name, node, size in (("a", "n1", "1Gi"), ("b", "n2", "5Gi"), ("c", "n2", "3Gi")):
        terms = [{"matchExpressions": [{"key": HOST, "operator": "In", "values": [trial.own(node)]}]}]
        await volume(
            trial, name, size, local={"path": "/srv/x"}, nodeAffinity={"required": {"nodeSelectorTerms": terms}}
        )
    await claim(trial, size="2Gi")
    await trial.record("waits", BOTH)
    await trial.pod("p", volumes=uses())
    await trial.record("bound", "pv pvc pod", wait_s=2)


@storage
async def pvc_first_consumer_provisioned(trial: Trial):
    await trial.nodes(2, ["za", "zb"])
    topologies = [{"matchLabelExpressions": [{"key": "topology.kubernetes.io/zone", "values": ["zb"]}]}]
    await trial.add(
        "sc",
        "class",
        provisioner="example.com/disk",
        volumeBindingMode="WaitForFirstConsumer",
        allowedTopologies=topologies,
    )
    await claim(trial)
    await trial.settle()
    await trial.pod("p", volumes=uses())
    await trial.record("node selected", "pvc pod")


@storage
async def pvc_ephemeral(trial: Trial):
    spec = {"accessModes": ["ReadWriteOnce"], "storageClassName": "", "resources": {"requests": {"storage": "1Gi"}}}
    volumes = [{"name": "v", "ephemeral": {"volumeClaimTemplate": {"metadata": {"labels": {"x": "y"}}, "spec": spec}}}]
    await trial.add("pvc", "taken-v", spec)
    for name in ("p", "taken"):
        await trial.pod(name, volumes=volumes, nodeName="shared")
    await trial.record("created", "pvc")
    await trial.delete("pod", "p")
    await trial.record("gone", "pvc")


@storage
async def pv_attachment(trial: Trial):
    await trial.nodes(2)
    await trial.add("driver", "csi", {"attachRequired": True})
    await volume(trial, "v", csi={"driver": trial.own("csi"), "volumeHandle": "h"})
    await claim(trial)
    await bound(trial)
    await trial.pod("p", on="n1", volumes=uses())
    await trial.record("asked", "va")
    await trial.patch("va", next(iter(trial.all("va"))), "status", status={"attached": True})
    await trial.settle()
    trial.note("attached", trial.all("node")[trial.own("n1")]["status"].get("volumesAttached"))
    await trial.pod("q", on="n2", volumes=uses())
    await trial.record("second node waits", "va")
    await trial.delete("pod", "p")
    await trial.record("moved", "va", wait_s=3)
