"""Builds and reads the statuses of a pod's containers: ContainerStatus and ContainerState.

Sources: the API reference of ContainerStatus, and upstream's kubelet for reasons and messages.
"""

from k8sfromscratch.api.objects import Object, is_deleting, status_of
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.times import format_time
from k8sfromscratch.components.kubelet.decisions.resize import PodResources, desired_resources
from k8sfromscratch.components.kubelet.pods.decisions.report import Report
from k8sfromscratch.components.kubelet.pods.decisions.restarts import find_restart_of_all, is_restarted
from k8sfromscratch.components.kubelet.probes.decisions.probes import health_before_probes
from k8sfromscratch.core.containers.runtime_state import Container, ContainerState, Waiting

LOST_EXIT_CODE = 137
_LOST = {
    "exitCode": LOST_EXIT_CODE,
    "reason": "ContainerStatusUnknown",
    "message": "The container could not be located when the pod was terminated",
}

_NEVER = "1970-01-01T00:00:00Z"
"""The start time of a container that failed to start."""
_INITIALIZING = "PodInitializing"

RESTARTING_ALL = Waiting("RestartingAllContainers", "The container is removed because RestartAllContainers in place")
"""The state of a container that a restart of all containers has stopped. Users search for upstream's message."""


class PodFacts:
    """What the status of each container needs from the whole pod. A pod can have thousands of containers."""

    def __init__(self, pod: Object, report: Report) -> None:
        self.old_statuses = {each.get("name"): each for each in reversed(list_container_statuses(pod))}
        self.init_names = dict.fromkeys(each["name"] for each in spec.init_containers(pod))
        self.regular_names = {each["name"] for each in spec.regular_containers(pod)}
        self.allocated = allocated_to(pod, report)
        self.restart_of_all = find_restart_of_all(pod, report.runtime)


def build_container_status(pod: Object, container: Object, report: Report, facts: PodFacts) -> Object:
    """Returns the status of a regular container, an init container or a sidecar."""
    status = _build_base_status(pod, container, report, facts)
    current, old = report.runtime.latest(container["name"]), facts.old_statuses.get(container["name"], {})
    is_init = container["name"] in facts.init_names and not spec.is_sidecar(container)
    status["started"] = False
    if current is not None and current.state is ContainerState.RUNNING:
        health = report.health.get(current.id) or health_before_probes(container)
        is_ready = health.started and health.ready and not _started_after_deletion(pod, container, old)
        status |= {"started": health.started, "ready": is_ready and not is_init}
    elif is_init and status["state"].get("terminated", {}).get("exitCode") == 0:
        status["ready"] = True
    if current is None:
        return status | {key: old[key] for key in ("resources", "allocatedResources") if key in old}
    return status | _reported_resources(facts.allocated[container["name"]], current)


def build_ephemeral_status(pod: Object, container: Object, report: Report, facts: PodFacts) -> Object:
    """Returns the status of an ephemeral container. It is never ready, because it does not serve clients."""
    return _build_base_status(pod, container, report, facts) | {"resources": {}}


def _build_base_status(pod: Object, container: Object, report: Report, facts: PodFacts) -> Object:
    """Returns the fields that the statuses of all types of containers have."""
    name = container["name"]
    history = report.runtime.history(name)
    current = history[0] if history else None
    old = facts.old_statuses.get(name, {})
    status: Object = {
        "name": name,
        "image": container.get("image", ""),
        "imageID": "",
        "ready": False,
        "lastState": {},
    }
    status["restartCount"] = max(current.attempt if current else 0, int(old.get("restartCount", 0)))
    if current is None and "terminated" in (old.get("state") or {}):
        # The kubelet has removed the container, because the disk was full.
        status |= {key: old[key] for key in ("image", "imageID", "containerID") if key in old}
    if current is not None:
        status |= {
            "image": current.image or status["image"],
            "imageID": current.image_ref,
            "containerID": f"{report.runtime_name}://{current.id}",
        }
    dead = [c for c in history[1:] if c.state is ContainerState.EXITED]
    status["state"] = _container_state(pod, container, current, report, facts)
    if "waiting" in status["state"] and current is not None and current.state is ContainerState.EXITED:
        dead.insert(0, current)
    if dead:
        status["lastState"] = {"terminated": _terminated(dead[0], report.runtime_name)}
    if name in report.device_health:
        status["allocatedResourcesStatus"] = list(report.device_health[name])
    if container.get("volumeMounts"):
        status["volumeMounts"] = [_mounted(mount, current) for mount in container["volumeMounts"]]
    if current is not None and current.user is not None:
        status["user"] = current.user
    return status


def _mounted(mount: Object, current: Container | None) -> Object:
    """Describes a mount. `IfPossible` counts as disabled until the runtime has enabled it."""
    is_recursive = mount.get("recursiveReadOnly") == "Enabled" or (
        current is not None and mount["mountPath"] in current.recursive_paths
    )
    mode = "Enabled" if is_recursive else "Disabled"
    described = {"name": mount["name"], "mountPath": mount["mountPath"]}
    return described | ({"readOnly": True, "recursiveReadOnly": mode} if mount.get("readOnly") else {})


def allocated_to(pod: Object, report: Report) -> PodResources:
    return desired_resources(pod) if report.allocated is None else report.allocated


def _reported_resources(allocated: Object, current: Container) -> Object:
    """Returns the resources that a running container has. Others will start with the allocated ones."""
    is_running = current.state is ContainerState.RUNNING
    reported: Object = {"resources": dict((current.resources if is_running else None) or allocated)}
    if allocated.get("requests"):
        reported["allocatedResources"] = allocated["requests"]
    return reported


def _started_after_deletion(pod: Object, container: Object, old: Object) -> bool:
    """Returns whether the container started after the deletion of the pod began.

    Without a readiness probe, it is not ready.
    """
    return is_deleting(pod) and not container.get("readinessProbe") and not old.get("ready")


def _container_state(
    pod: Object, container: Object, current: Container | None, report: Report, facts: PodFacts
) -> Object:
    waiting, old = report.waiting.get(container["name"]), facts.old_statuses.get(container["name"], {})
    if current is None:
        if "terminated" in (old.get("state") or {}):
            return dict(old["state"])
        if report.ended and ("running" in (old.get("state") or {}) or _had_its_turn(container, old, facts)):
            return {"terminated": dict(_LOST)}
        default = Waiting(_INITIALIZING if facts.init_names else "ContainerCreating")
        return _waiting(waiting or default)
    if current.state is ContainerState.RUNNING:
        return {"running": {"startedAt": format_time(current.started_at or current.created_at)}}
    if current.state is ContainerState.EXITED:
        if not report.ended and waiting is None and facts.restart_of_all and facts.restart_of_all.affects(current):
            waiting = RESTARTING_ALL
        if (
            waiting is not None
            and not report.ended
            and (waiting is RESTARTING_ALL or is_restarted(pod, container, current))
        ):
            return _waiting(waiting)
        return {"terminated": _terminated(current, report.runtime_name)}
    if current.state is ContainerState.UNKNOWN:
        return {"terminated": dict(_LOST) | {"containerID": f"{report.runtime_name}://{current.id}"}}
    return _waiting(waiting or Waiting("ContainerCreating"))


def _had_its_turn(container: Object, old: Object, facts: PodFacts) -> bool:
    """Returns whether a container that has never run was not held back by an init container.

    After the end of its pod, it counts as failed. Jobs can match its exit code.
    """
    if container["name"] not in facts.regular_names:
        return bool(next(iter(facts.init_names), None) == container["name"])
    return (
        not facts.init_names
        or (old.get("state") or {}).get("waiting", {}).get("reason", _INITIALIZING) != _INITIALIZING
    )


def _waiting(waiting: Waiting) -> Object:
    body = {"reason": waiting.reason}
    if waiting.message:
        body["message"] = waiting.message
    return {"waiting": body}


def _terminated(container: Container, runtime_name: str) -> Object:
    body: Object = {
        "exitCode": container.exit_code,
        "reason": container.reason or ("Completed" if container.exit_code == 0 else "Error"),
    }
    if container.message:
        body["message"] = container.message
    body["startedAt"] = _NEVER if container.started_at is None else format_time(container.started_at)
    if container.finished_at is not None:
        body["finishedAt"] = format_time(container.finished_at)
    body["containerID"] = f"{runtime_name}://{container.id}"
    return body


def find_container_status(pod: Object, name: str) -> Object:
    """Returns the status of a container of any type, or an empty dict."""
    return next((each for each in list_container_statuses(pod) if each.get("name") == name), {})


def list_container_statuses(pod: Object) -> list[Object]:
    """Returns the statuses of the containers of all types."""
    status = status_of(pod)
    return [
        each
        for key in ("initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses")
        for each in status.get(key) or ()
    ]


def waiting_reason(pod: Object, name: str) -> str:
    """Returns why a container that has never run is waiting."""
    waiting = (find_container_status(pod, name).get("state") or {}).get("waiting") or {}
    return str(waiting.get("reason") or "ContainerCreating")
