"""Actions of generated scenarios that select an object by its state, or that need more than one request.

Pods have random names, and a controller may select any of several equal nodes. So an action selects the nth pod or node
in the order of `describe`, which is the same on both control planes.
"""

from collections.abc import Sequence
from typing import Any

from k8sfromscratch.api.objects import Object
from tests.support.oracle.objects import ZONE, get_image, has_ended, is_deleted, owner
from tests.support.oracle.placement import prefer, verdict
from tests.support.oracle.trial import Trial

LONG_AGO_S = 3000
"""A Job does not wait after a failure of this age. After one that is so far in the future, it waits until the end."""
_UNCOUNTED_LABELS = {"pod-template-generation", ZONE}
"""The recordings do not count the first. Upstream's recorded release does not yet copy a node's zone to its pods."""


def describe(trial: Trial) -> list[str]:
    """Returns the state of each node with its pods, without the node's name."""
    return [description for description, _, _ in _sort_nodes(trial)]


def _sort_nodes(trial: Trial) -> list[tuple[str, str, list[str]]]:
    """Returns the description, the name and the pods of each node. Pods on other nodes or on no node count as one node."""
    nodes, pods = trial.all("node"), {name: _describe_pod(trial, pod) for name, pod in trial.all("pod").items()}
    found: dict[str, list[str]] = {name: [] for name in ("", *nodes)}
    for name in sorted(pods, key=pods.__getitem__):
        node = trial.all("pod")[name]["spec"].get("nodeName")
        found[node if node in nodes else ""].append(name)
    return sorted(
        (f"{_describe_node(nodes[node]) if node else '-'}: {', '.join(pods[name] for name in names)}", node, names)
        for node, names in found.items()
        if node or names
    )


def _describe_node(node: Object) -> str:
    taints = sorted(f"{taint['key']}:{taint['effect']}" for taint in node["spec"].get("taints", ()))
    return " ".join(["node", *(["excluded"] if "pool" not in node["metadata"]["labels"] else []), *taints])


def _describe_pod(trial: Trial, pod: Object) -> str:
    meta, spec, status = pod["metadata"], pod["spec"], pod["status"]
    words = [trial.masks.apply(meta["name"]), get_image(pod), status["phase"], spec.get("hostname")]
    words += [each["type"] for each in status.get("conditions", ()) if each["status"] == "True"]
    words += [
        f"restarts={each['restartCount']}" for each in status.get("containerStatuses", ()) if each["restartCount"]
    ]
    words += ["deleted" if is_deleted(pod) else "", "owned" if meta.get("ownerReferences") else ""]
    words += ["finalizer" if meta.get("finalizers") else "", f"app={meta['labels'].get('app')}"]
    labels = meta["labels"].keys() - _UNCOUNTED_LABELS
    words += [f"labels={len(labels)}", f"tolerations={len(spec.get('tolerations', ()))}"]
    return " ".join(word for word in words if word and word != "PodScheduled")


def _select_pod(trial: Trial, nth: int, *, is_running: bool = False) -> str | None:
    pods = trial.all("pod")
    names = [
        name
        for _, _, names in _sort_nodes(trial)
        for name in names
        if not is_deleted(pods[name]) and not has_ended(pods[name])
        if not is_running or pods[name]["status"]["phase"] == "Running"
    ]
    return names[nth % len(names)] if names else None


async def hold(trial: Trial, is_holding: bool) -> None:
    trial.is_holding = is_holding


async def report_pod(trial: Trial, nth: int, **state: Any) -> None:
    if name := _select_pod(trial, nth, is_running=True):
        await trial.report(name, **state)


async def end_pod(trial: Trial, nth: int, code: int, age_s: int = LONG_AGO_S, is_removed: bool = False) -> None:
    """Ends a pod. A negative age needs the only active pod, because 1.34.3 cannot update the status of a Job that has
    ready pods during a back-off (Kubernetes issue 139428).
    """
    if (name := _select_pod(trial, nth, is_running=True)) and (age_s >= 0 or len(trial.pods()) == 1):
        await trial.report(name, code=code, age_s=age_s)
        if is_removed:
            await trial.delete("pod", name)
        if trial.all("svc"):
            await touch(trial, "svc")  # upstream does not notice the end of a pod that was not ready


async def delete_pod(trial: Trial, nth: int, is_evicted: bool = False) -> None:
    if name := _select_pod(trial, nth):
        await (trial.request_eviction(name) if is_evicted else trial.delete("pod", name))


async def delete_job_pod(trial: Trial, nth: int, is_evicted: bool = False) -> None:
    """Deletes a pod that has long been unready. A Job counts its delay from then, so the delay is already over.

    The deletion can complete a work queue. The pod then counts as failed only if it ends before the controller notices
    the deletion, so it stops slowly.
    """
    if name := _select_pod(trial, nth, is_running=True):
        await trial.report(name, ready=False, age_s=LONG_AGO_S)
        is_ending = any(
            "completions" not in job["spec"] and job["status"].get("succeeded") for job in trial.all("job").values()
        )
        was_holding, trial.is_holding = trial.is_holding, trial.is_holding or is_ending
        await (trial.request_eviction(name) if is_evicted else trial.delete("pod", name))
        if is_ending:
            await trial.settle()
            trial.is_holding = was_holding


async def label_pod(trial: Trial, nth: int, key: str, value: str | None) -> None:
    if name := _select_pod(trial, nth):
        await trial.patch("pod", name, metadata={"labels": {key: value}})


async def change_node(trial: Trial, nth: int, taints: Sequence[str] = (), is_excluded: bool = False) -> None:
    """Sets the taints of a node, and whether the pods' node selector matches it."""
    if nodes := [node for _, node, _ in _sort_nodes(trial) if node]:
        node = nodes[nth % len(nodes)]
        parsed = [dict(zip(("key", "effect"), taint.split(":"), strict=True)) for taint in taints]
        labels = {"pool": None if is_excluded else trial.namespace}
        await trial.patch("node", node, metadata={"labels": labels}, spec={"taints": parsed})
        await touch(trial, "ds")


async def delete_node(trial: Trial, name: str) -> None:
    await trial.delete("node", name)
    await touch(trial, "svc")


async def touch(trial: Trial, kind: str) -> None:
    """Makes a controller process its objects again. Upstream's do not watch everything on which a status depends."""
    await trial.settle()
    for name, obj in list(trial.all(kind).items()):
        count = int(obj["metadata"].get("annotations", {}).get("touched", 0))
        await trial.patch(kind, name, metadata={"annotations": {"touched": str(count + 1)}})


async def delete_nth(trial: Trial, kind: str, nth: int) -> None:
    if names := sorted(trial.all(kind)):
        await trial.delete(kind, names[nth % len(names)])


async def set_retention(trial: Trial, **policy: str) -> None:
    """Changes the claims' retention policy of `w`, unless upstream would first wait for an unavailable pod."""
    if found := trial.all("sts").get("w"):
        counts = {found["spec"]["replicas"], found["status"].get("availableReplicas"), len(trial.all("pod"))}
        if counts == {len(trial.pods())}:
            await trial.set("sts", "w", persistentVolumeClaimRetentionPolicy=policy)


async def add_cron(trial: Trial, **spec: Any) -> None:
    """Creates the CronJob `c`, whose run of midnight is due."""
    job = trial.job_spec(pod={"nodeName": "shared"}, backoffLimit=0)
    await trial.add("cron", "c", {"schedule": "0 0 * * *", "suspend": True, "jobTemplate": {"spec": job}, **spec})
    midnight = trial.world.kubelet.format_ago(3 * 86400)[:11] + "00:00:00Z"
    await trial.patch("cron", "c", "status", status={"lastScheduleTime": midnight})
    await trial.set("cron", "c", suspend=False)


async def make_due(trial: Trial, minute: int) -> None:
    """Moves the schedule of `c` to a later minute after midnight, so that another run is due."""
    await trial.set("cron", "c", schedule=f"{minute} 0 * * *")
    await touch(trial, "cron")


async def set_owners(trial: Trial, name: str, blocking: Sequence[str] = (), others: Sequence[str] = ()) -> None:
    """Sets the owners of a ConfigMap to those of the named ConfigMaps that exist."""
    maps = trial.all("cm")
    references = [
        owner(maps[each], blockOwnerDeletion=each in blocking) for each in (*blocking, *others) if each in maps
    ]
    await trial.patch("cm", name, metadata={"ownerReferences": references})


async def add_storage(trial: Trial, kind: str, name: str, gibibytes: int, modes: Sequence[str], **spec: Any) -> None:
    """Creates a volume or a claim of the scenario's own class."""
    size = {"storage": f"{gibibytes}Gi"}
    spec |= {"accessModes": modes, "storageClassName": trial.own("class")}
    if kind == "pv":
        spec |= {"capacity": size, "csi": {"driver": "example.com", "volumeHandle": name}}
        spec |= {"claimRef": {"namespace": trial.namespace, "name": spec.pop("claim")}} if "claim" in spec else {}
    else:
        spec |= {"resources": {"requests": size}}
        spec |= {"volumeName": trial.own(spec.pop("volume"))} if "volume" in spec else {}
    await trial.add(kind, name, spec)


async def remove_claim_ref(trial: Trial, name: str) -> None:
    """Does nothing to a deleted volume, which upstream would then remove despite its claim."""
    if (volume := trial.all("pv").get(trial.own(name))) and not is_deleted(volume):
        await trial.set("pv", name, claimRef=None)


async def set_metrics(trial: Trial, cpu: str | None, queue: Sequence[str]) -> None:
    trial.usage, trial.external = lambda pod: {"c": {"cpu": cpu}} if cpu else None, {"queue": queue}


async def place(trial: Trial, name: str, order: Sequence[str], affinity: Object | None = None, **more: Any) -> None:
    """Creates a pod that prefers the nodes in `order`. Deletes it if it gets no node, because waiting pods compete."""
    await trial.pod(name, affinity=(affinity or {}) | prefer(trial, *order), **more)
    await trial.until(lambda: verdict(trial, name), 60)
    if not trial.all("pod")[name]["spec"].get("nodeName"):
        await trial.delete("pod", name)
