"""StatefulSets."""

from tests.support.oracle.trial import Trial, scenario

CLAIMS = [
    {
        "metadata": {"name": "data", "labels": {"x": "y"}},
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": "",
            "resources": {"requests": {"storage": "1Gi"}},
        },
    }
]


async def with_claims(trial: Trial, replicas, **spec):
    """The template names a node, so that the pods run although no volume exists."""
    return await trial.workload("sts", "s", replicas, pod={"nodeName": "shared"}, volumeClaimTemplates=CLAIMS, **spec)


async def change(trial: Trial, *changes, only="sts", sort=False):
    await trial.record("start", only)
    trial.record_order(sort=sort)
    for each in changes:
        if isinstance(each, str):
            await trial.set_image("sts", "s", each)
        else:
            await trial.set("sts", "s", **(each if isinstance(each, dict) else {"replicas": each}))
        await trial.record(f"then {each}", only)
        trial.record_order(sort=sort)


def partition(number):
    return {"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": number}}}


@scenario()
async def sts_create_update_shrink(trial: Trial):
    await trial.workload("sts", "s", 3)
    await change(trial, "v2", 1, only=None)


@scenario()
async def sts_partition(trial: Trial):
    await trial.workload("sts", "s", 3, **partition(2))
    await change(trial, "v2")
    await trial.delete("pod", "s-0")
    await change(trial, 4, partition(9), "v3", partition(0))


@scenario()
async def sts_start_ordinal(trial: Trial):
    await trial.workload("sts", "s", 2, ordinals={"start": 3})
    await change(trial, {"ordinals": {"start": 4}}, {"ordinals": {"start": 0}})


@scenario()
async def sts_start_ordinal_with_partition(trial: Trial):
    await trial.workload("sts", "s", 3, ordinals={"start": 5}, **partition(1))
    await change(trial, "v2", partition(6))


@scenario()
async def sts_on_delete(trial: Trial):
    await trial.workload("sts", "s", 2, updateStrategy={"type": "OnDelete"})
    await change(trial, "v2")
    for name in ("s-0", "s-1"):
        await trial.delete("pod", name)
        await trial.record(f"deleted {name}", "sts")


@scenario()
async def sts_bad_update_and_revert(trial: Trial):
    await trial.workload("sts", "s", 3)
    await change(trial, "bad2", "v1")
    await trial.delete("pod", "s-2")
    await change(trial, only="sts rev")


@scenario()
async def sts_parallel_bad_update_and_fix(trial: Trial):
    await trial.workload("sts", "s", 3, podManagementPolicy="Parallel")
    await change(trial, "bad2", "v3", sort=True)


@scenario()
async def sts_parallel_all_broken(trial: Trial):
    await trial.workload("sts", "s", 3, "bad1", podManagementPolicy="Parallel")
    await change(trial, "v2", sort=True)


@scenario()
async def sts_parallel_update_with_unready_pod(trial: Trial):
    await trial.workload("sts", "s", 3, podManagementPolicy="Parallel")
    await trial.settle()
    await trial.report("s-0", ready=False)
    await change(trial, "v2", sort=True)


@scenario()
async def sts_parallel_min_ready(trial: Trial):
    await trial.workload("sts", "s", 3, podManagementPolicy="Parallel", minReadySeconds=600)
    await change(trial, "v2", sort=True)


@scenario()
async def sts_min_ready(trial: Trial):
    await trial.workload("sts", "s", 2, minReadySeconds=600)
    await change(trial, {"minReadySeconds": 0})


@scenario()
async def sts_shrink_with_unready_pods(trial: Trial):
    await trial.workload("sts", "s", 4)
    await trial.settle()
    await trial.report("s-0", ready=False)
    await trial.report("s-3", ready=False)
    await change(trial, 2, 0)


@scenario()
async def sts_shrink_waits_for_termination(trial: Trial):
    await trial.workload("sts", "s", 3)
    await trial.settle()
    trial.is_holding = True
    await change(trial, 1)
    trial.is_holding = False
    await trial.settle(1)
    await change(trial)


@scenario()
async def sts_ended_pods(trial: Trial):
    await trial.workload("sts", "s", 2)
    await trial.settle()
    await trial.report("s-0", code=1)
    await change(trial)
    await trial.report("s-1", code=0)
    await change(trial)


@scenario()
async def sts_history(trial: Trial):
    await trial.workload("sts", "s", 1, revisionHistoryLimit=1)
    await change(trial, "v2", "v1", "v3", "v4", only="sts rev")


@scenario()
async def sts_orphan_and_create_again(trial: Trial):
    await trial.workload("sts", "s", 2)
    await change(trial)
    await trial.delete("sts", "s", "Orphan")
    await trial.until(lambda: not trial.all("sts"))
    await trial.workload("sts", "s", 2)
    await change(trial)


@scenario()
async def sts_identity_label_removed(trial: Trial):
    await trial.workload("sts", "s", 1)
    await trial.settle()
    await trial.patch("pod", "s-0", metadata={"labels": {"statefulset.kubernetes.io/pod-name": None}})
    await trial.settle()
    trial.note("labels", sorted(trial.all("pod")["s-0"]["metadata"]["labels"]))


@scenario()
async def sts_name_is_taken(trial: Trial):
    await trial.pod("s-1", app="other")
    await trial.workload("sts", "s", 3)
    await change(trial)


@scenario()
async def sts_claims_are_kept(trial: Trial):
    await with_claims(trial, 2)
    await change(trial, 1, only="pod pvc")
    await trial.delete("sts", "s")
    await trial.record("deleted", "pod pvc")


@scenario()
async def sts_claims_when_scaled(trial: Trial):
    await with_claims(trial, 3, persistentVolumeClaimRetentionPolicy={"whenScaled": "Delete", "whenDeleted": "Retain"})
    await change(trial, 1, 2, only="pvc")


@scenario()
async def sts_claims_when_deleted(trial: Trial):
    await with_claims(trial, 2, persistentVolumeClaimRetentionPolicy={"whenScaled": "Retain", "whenDeleted": "Delete"})
    await change(trial, 1, only="pvc")
    await trial.delete("sts", "s")
    await trial.record("deleted", "pod pvc", wait_s=2)


@scenario()
async def sts_claim_and_pod_deleted(trial: Trial):
    await with_claims(trial, 1)
    await trial.settle()
    await trial.delete("pvc", "data-s-0")
    await trial.delete("pod", "s-0")
    await trial.record("both again", "sts pvc", wait_s=4)
