"""Formats the row of a pod for `kubectl get`.

The column STATUS contains the last of these texts that applies:

    1. the phase, or status.reason
    2. SchedulingGated
    3. Init:…, for the first init container that is not done
    4. the reason or exit code of a container that waits or has ended; the first container takes precedence
    5. Running or NotReady, if some containers are completed, but others still run
    6. Terminating, or Unknown on a lost node, if the pod is deleted
"""

from collections.abc import Iterable, Mapping
from datetime import datetime
from typing import Any

from k8sfromscratch.api.columns.text import NONE, format_age, format_time_since
from k8sfromscratch.api.conditions import condition_of, is_condition_true
from k8sfromscratch.api.objects import Object, is_deleting, spec_of, status_of
from k8sfromscratch.api.pods.spec import is_terminal, sidecars

_NODE_LOST = "NodeLost"


class _Restarts:
    """Counts the restarts of containers and finds the time of the last one."""

    def __init__(self) -> None:
        self.count = 0
        self.last = ""

    def add(self, status: Mapping[str, Any]) -> None:
        self.count += status.get("restartCount", 0)
        finished = ((status.get("lastState") or {}).get("terminated") or {}).get("finishedAt") or ""
        # RFC 3339 in UTC with whole seconds has the same order as text.
        self.last = max(self.last, finished)

    def text(self, now: datetime) -> str:
        return (
            f"{self.count} ({format_time_since(self.last, now)} ago)" if self.count and self.last else str(self.count)
        )


def format_pod(pod: Object, now: datetime) -> list[Any]:
    spec, status = spec_of(pod), status_of(pod)
    ready, total, reason, restarts = _summarize(pod)
    ips = status.get("podIPs") or []
    return [
        pod["metadata"]["name"],
        f"{ready}/{total}",
        reason,
        restarts.text(now),
        format_age(pod, now),
        (ips[0].get("ip") if ips else "") or NONE,
        spec.get("nodeName") or NONE,
        status.get("nominatedNodeName") or NONE,
        _format_readiness_gates(pod, spec.get("readinessGates") or ()),
    ]


def _summarize(pod: Object) -> tuple[int, int, str, _Restarts]:
    """Returns (number of ready containers, number of all containers, STATUS, restarts)."""
    spec, status = spec_of(pod), status_of(pod)
    sidecar_names = {container.get("name") for container in sidecars(pod)}
    total = len(spec.get("containers") or ()) + len(sidecar_names)
    reason = status.get("reason") or status.get("phase") or ""
    if (condition_of(pod, "PodScheduled") or {}).get("reason") == "SchedulingGated":
        reason = "SchedulingGated"

    ready, init_status, init_restarts, sidecar_restarts = _summarize_init_containers(
        status, sidecar_names, len(spec.get("initContainers") or ())
    )
    reason = init_status or reason
    restarts = init_restarts
    if not init_status or is_condition_true(pod, "Initialized"):
        restarts = sidecar_restarts
        is_running = False
        for container in reversed(status.get("containerStatuses") or ()):
            restarts.add(container)
            state = container.get("state") or {}
            if (state.get("waiting") or {}).get("reason"):
                reason = state["waiting"]["reason"]
            elif "terminated" in state:
                reason = _format_exit(state["terminated"])
            elif container.get("ready") and "running" in state:
                is_running = True
                ready += 1
        if reason == "Completed" and is_running:
            reason = "Running" if is_condition_true(pod, "Ready") else "NotReady"

    if is_deleting(pod):
        if status.get("reason") == _NODE_LOST:
            reason = "Unknown"
        elif not is_terminal(pod):
            reason = "Terminating"
    return ready, total, reason, restarts


def _summarize_init_containers(
    status: Mapping[str, Any], sidecar_names: set[str | None], total: int
) -> tuple[int, str, _Restarts, _Restarts]:
    """Examines the init containers up to the first one that is not done.

    Returns (number of ready sidecars, status, restarts of all, restarts of sidecars). The status is empty if the init
    containers are done.
    """
    ready, all_restarts, sidecar_restarts = 0, _Restarts(), _Restarts()
    for index, container in enumerate(status.get("initContainerStatuses") or ()):
        all_restarts.add(container)
        state = container.get("state") or {}
        terminated = state.get("terminated")
        is_sidecar = container.get("name") in sidecar_names
        if is_sidecar:
            sidecar_restarts.add(container)
        if terminated is not None and terminated.get("exitCode", 0) == 0:
            continue
        if is_sidecar and container.get("started"):
            ready += bool(container.get("ready"))
            continue
        if terminated is not None:
            return ready, f"Init:{_format_exit(terminated)}", all_restarts, sidecar_restarts
        waiting = (state.get("waiting") or {}).get("reason")
        if waiting and waiting != "PodInitializing":
            return ready, f"Init:{waiting}", all_restarts, sidecar_restarts
        return ready, f"Init:{index}/{total}", all_restarts, sidecar_restarts
    return ready, "", all_restarts, sidecar_restarts


def _format_exit(terminated: Mapping[str, Any]) -> str:
    if terminated.get("reason"):
        return str(terminated["reason"])
    return f"Signal:{terminated['signal']}" if terminated.get("signal") else f"ExitCode:{terminated.get('exitCode', 0)}"


def _format_readiness_gates(pod: Object, gates: Iterable[Mapping[str, Any]]) -> str:
    kinds = [gate.get("conditionType", "") for gate in gates]
    return f"{sum(is_condition_true(pod, kind) for kind in kinds)}/{len(kinds)}" if kinds else NONE
