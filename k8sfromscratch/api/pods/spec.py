"""Reads a pod's specification: its containers, restart policy and grace period.

A pod has four types of containers. Their names are unique in the pod.

    regular      run concurrently
    init         run one after another before the regular ones
    sidecars     init containers with `restartPolicy: Always` (KEP-753). They start in the order of the init containers,
                 are always restarted, and stop after the regular ones.
    ephemeral    added to a running pod, for example by `kubectl debug` (KEP-277). They run once.
"""

import hashlib
from collections.abc import Mapping
from typing import Any

from k8sfromscratch.api.objects import Object, is_deleting, metadata_of, spec_of, status_of

DEFAULT_GRACE_S = 30
GRACE_MAX_S = 2**31 - 1
"""68 years. The API accepts grace periods whose end fits into no date."""
TERMINAL_PHASES = ("Succeeded", "Failed")
CONTAINER_FIELDS = ("initContainers", "containers", "ephemeralContainers")


def regular_containers(pod: Mapping[str, Any]) -> list[Object]:
    return list(spec_of(pod).get("containers") or [])


def init_containers(pod: Mapping[str, Any]) -> list[Object]:
    """Returns the init containers in their order, including sidecars."""
    return list(spec_of(pod).get("initContainers") or [])


def is_sidecar(container: Mapping[str, Any]) -> bool:
    """Returns whether an init container is a sidecar."""
    return container.get("restartPolicy") == "Always"


def is_run_once(pod: Object, container: Object) -> bool:
    """Returns whether the container ends before the pod's regular containers start."""
    return container in init_containers(pod) and not is_sidecar(container)


def sidecars(pod: Mapping[str, Any]) -> list[Object]:
    return [c for c in init_containers(pod) if is_sidecar(c)]


def long_running_containers(pod: Mapping[str, Any]) -> list[Object]:
    """Returns the regular containers, then the sidecars. Their ports are the ports of the pod."""
    return regular_containers(pod) + sidecars(pod)


def ephemeral_containers(pod: Mapping[str, Any]) -> list[Object]:
    return list(spec_of(pod).get("ephemeralContainers") or [])


def all_containers(pod: Mapping[str, Any]) -> list[Object]:
    return init_containers(pod) + regular_containers(pod) + ephemeral_containers(pod)


def with_used_volumes(pod: Object) -> Object:
    """Returns the pod without the volumes that no container uses. The kubelet does not need them."""
    volumes = pod["spec"].get("volumes") or []
    used = {
        entry["name"]
        for container in all_containers(pod)
        for key in ("volumeMounts", "volumeDevices")
        for entry in container.get(key) or ()
    }
    if all(volume["name"] in used for volume in volumes):
        return pod
    return {**pod, "spec": {**pod["spec"], "volumes": [volume for volume in volumes if volume["name"] in used]}}


def find_container(pod: Object, name: str) -> Object | None:
    return next((c for c in all_containers(pod) if c["name"] == name), None)


def field_path(pod: Object, name: str) -> str:
    """Returns the path of a container in the pod for its events: `spec.initContainers{one}`."""
    for field in CONTAINER_FIELDS:
        if any(container["name"] == name for container in spec_of(pod).get(field) or ()):
            return f"spec.{field}{{{name}}}"
    return ""


def restart_policy(pod: Object) -> str:
    return str(spec_of(pod).get("restartPolicy") or "Always")


def container_policy(pod: Object, container: Object) -> str:
    """Returns the restart policy of one container: its own, or that of the pod.

    An init container that has succeeded is not restarted. An ephemeral container never is.
    """
    name, policy = container["name"], str(container.get("restartPolicy") or restart_policy(pod))
    if any(c["name"] == name for c in ephemeral_containers(pod)):
        return "Never"
    if is_sidecar(container) or all(c["name"] != name for c in init_containers(pod)):
        return policy
    return "OnFailure" if policy == "Always" else policy


def spec_hash(container: Object) -> str:
    """Returns a hash that changes if a running container must be replaced. Only the image of a container can change."""
    return hashlib.sha256(f"{container['name']}\0{container.get('image', '')}".encode()).hexdigest()[:8]


def is_terminal(pod: Mapping[str, Any]) -> bool:
    """Returns whether the pod has succeeded or failed. Such a pod never runs again."""
    return status_of(pod).get("phase") in TERMINAL_PHASES


def grace_s(pod: Object) -> int:
    """Returns the seconds between SIGTERM and SIGKILL: the value of the deletion, else that of the pod."""
    deletion = metadata_of(pod).get("deletionGracePeriodSeconds")
    own = spec_of(pod).get("terminationGracePeriodSeconds")
    wanted = deletion if is_deleting(pod) and deletion is not None else own
    return DEFAULT_GRACE_S if wanted is None else min(max(int(wanted), 0), GRACE_MAX_S)


def has_user_namespace(pod: Object) -> bool:
    return pod["spec"].get("hostUsers") is False


def has_strict_groups(pod: Object) -> bool:
    """Returns whether the pod's processes may have only the groups that the pod specifies."""
    return (pod["spec"].get("securityContext") or {}).get("supplementalGroupsPolicy") == "Strict"


def is_on_host_network(pod: Object) -> bool:
    return bool(spec_of(pod).get("hostNetwork"))


def port_number(container: Object, port: int | str) -> int:
    """Returns the number of a probe's port, which can be the name of a container port. Raises ValueError."""
    if isinstance(port, int):
        return port
    for entry in container.get("ports") or []:
        if entry.get("name") == port:
            return int(entry["containerPort"])
    if port.isdigit():
        return int(port)
    raise ValueError(f"container {container['name']} has no port named {port!r}")
