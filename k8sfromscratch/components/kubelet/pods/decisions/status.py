"""Builds the status that the kubelet reports for a pod.

The result contains only fields that the kubelet manages. Conditions of other components, such as readiness gates, stay
in the API. Sources: the API reference of PodStatus, and upstream's kubelet for reasons and messages.
"""

from collections.abc import Mapping
from datetime import datetime
from typing import Any

from k8sfromscratch.api.conditions import conditions_by_type, conditions_of
from k8sfromscratch.api.objects import Object, is_deleting, spec_of, status_of
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.pods.resources import compute_qos_class
from k8sfromscratch.api.times import format_time
from k8sfromscratch.components.kubelet.decisions.resize import RESIZE_IN_PROGRESS, RESIZE_PENDING, is_resizing
from k8sfromscratch.components.kubelet.pods.decisions.container_status import (
    PodFacts,
    allocated_to,
    build_container_status,
    build_ephemeral_status,
)
from k8sfromscratch.components.kubelet.pods.decisions.report import Report
from k8sfromscratch.components.kubelet.pods.decisions.restarts import can_restart_all, is_complete, is_restarting_all
from k8sfromscratch.core.containers.runtime_state import Ending

OWNED_CONDITIONS = ("PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled")
"""The conditions that the kubelet sets, in the order of its reports."""


def with_own_status(pod: Object, own: Object | None) -> Object:
    """Returns the pod from which the kubelet builds its next status. `own` is the last status that it has built.

    The API's status can be an outdated echo of an earlier write. Times taken from it would change back with each write.
    It only contributes the conditions of other components, the start time, and a final phase.
    """
    if own is None:
        return pod
    stored = status_of(pod)
    conditions = conditions_by_type(conditions_of(pod)) | conditions_by_type(own.get("conditions") or [])
    status = {**stored, **own, "conditions": list(conditions.values())}
    for name in ("startTime", "phase") if spec.is_terminal(pod) else ("startTime",):
        if stored.get(name):
            status[name] = stored[name]
    return {**pod, "status": status}


def build_pod_status(pod: Object, report: Report, now: datetime) -> Object:
    old = status_of(pod)
    if report.ending is not None and report.ending.rejected:
        return _rejected(pod, report.ending, now)
    if spec.is_terminal(pod) and not old.get("containerStatuses") and not report.runtime.containers:
        # The kubelet rejected this pod before its last restart, or a controller marked it as failed before it started.
        return dict(old)
    facts = PodFacts(pod, report)
    init = [build_container_status(pod, c, report, facts) for c in spec.init_containers(pod)]
    regular = [build_container_status(pod, c, report, facts) for c in spec.regular_containers(pod)]
    ephemeral = [build_ephemeral_status(pod, c, report, facts) for c in spec.ephemeral_containers(pod)]
    phase = _phase(pod, init, regular, report)
    status: Object = {
        "phase": phase,
        "qosClass": compute_qos_class(pod),
        "startTime": old.get("startTime") or format_time(now),
    }
    if report.ending is not None:
        status |= {"reason": report.ending.reason, "message": report.ending.message}
    generation = pod["metadata"].get("generation")
    if generation is not None:
        status["observedGeneration"] = generation
    if report.host_ips:
        status["hostIP"] = report.host_ips[0]
        status["hostIPs"] = [{"ip": ip} for ip in report.host_ips]
    ips = _pod_ips(pod, report)
    if ips:
        status["podIP"] = ips[0]
        status["podIPs"] = [{"ip": ip} for ip in ips]
    status["conditions"] = [
        condition if generation is None else condition | {"observedGeneration": generation}
        for condition in (
            *_conditions(pod, phase, init, regular, report, ips, now),
            *_restart_conditions(pod, phase, report, now),
            *_disruption_conditions(pod, report.ending, now),
            *_resize_conditions(pod, report, now),
        )
    ]
    status["containerStatuses"] = regular
    if of_pod := allocated_to(pod, report).get(""):
        status["resources"] = of_pod if report.applied_to_pod is None else report.applied_to_pod
        status["allocatedResources"] = of_pod.get("requests") or {}
    if init:
        status["initContainerStatuses"] = init
    if ephemeral:
        status["ephemeralContainerStatuses"] = ephemeral
    return status


def _rejected(pod: Object, ending: Ending, now: datetime) -> Object:
    """Builds the status of a rejected pod.

    Its conditions do not change, since it never had a sandbox or a container.
    """
    started = status_of(pod).get("startTime") or format_time(now)
    status = {
        "phase": "Failed",
        "reason": ending.reason,
        "message": ending.message,
        "qosClass": compute_qos_class(pod),
        "startTime": started,
    }
    generation = pod["metadata"].get("generation")
    return status if generation is None else {**status, "observedGeneration": generation}


def _pod_ips(pod: Object, report: Report) -> list[str]:
    if spec.is_on_host_network(pod):
        return list(report.host_ips)
    sandbox = report.runtime.sandbox
    if sandbox is not None and sandbox.ips:
        # Upstream's apiserver accepts only one address of each IP family.
        first = sandbox.ips[0]
        return [first, *(ip for ip in sandbox.ips if (":" in ip) != (":" in first))][:2]
    return [entry["ip"] for entry in status_of(pod).get("podIPs") or []]


# Phase


def _phase(pod: Object, init: list[Object], regular: list[Object], report: Report) -> str:
    """Returns Pending until each regular container has run, then Running until the pod has ended.

    Succeeded and Failed are final, and controllers take them as proof that nothing runs. So they follow only after
    the sidecars and the sandbox have stopped too (KEP-753).
    """
    if spec.is_terminal(pod):
        return str(pod["status"]["phase"])
    if report.ending is not None:  # the pod has failed, whatever the exit codes are
        return "Failed" if report.ended else str(status_of(pod).get("phase") or "Pending")
    if report.ended:
        return "Succeeded" if regular and all(_exit_code(s) == 0 for s in regular) else "Failed"
    is_initializing = any(  # also again, in a new sandbox
        "running" in s["state"] and not spec.is_sidecar(c) for s, c in zip(init, spec.init_containers(pod), strict=True)
    )
    has_started = all(_exit_code(s) is not None or "running" in s["state"] for s in regular)
    return "Running" if has_started and not is_initializing else "Pending"


def _exit_code(status: Object) -> int | None:
    """Returns the exit code of the last completed run, even if the container is being restarted."""
    for part in ("state", "lastState"):
        terminated = status[part].get("terminated")
        if terminated is not None:
            return int(terminated["exitCode"])
    return None


# Conditions


def _conditions(
    pod: Object, phase: str, init: list[Object], regular: list[Object], report: Report, ips: list[str], now: datetime
) -> list[Object]:
    sandbox = report.runtime.sandbox
    has_network = sandbox is not None and sandbox.ready and bool(ips)
    containers = _containers_ready(pod, "Pending" if _is_deleted_early(pod, report) else phase, init, regular)
    wanted: dict[str, tuple[bool, str, str]] = {
        "PodReadyToStartContainers": (has_network and not report.ended, "", ""),
        "Initialized": _initialized(pod, phase, init, regular),
        "Ready": _ready(pod, containers),
        "ContainersReady": containers,
        "PodScheduled": (True, "", ""),
    }
    old = conditions_by_type(conditions_of(pod))
    return [_condition(name, wanted[name], old.get(name), now) for name in OWNED_CONDITIONS]


def _is_deleted_early(pod: Object, report: Report) -> bool:
    """Returns whether the pod was deleted before all its containers had started. Its conditions then keep their reason."""
    is_waiting = any(report.runtime.latest(c["name"]) is None for c in spec.regular_containers(pod))
    return is_deleting(pod) and is_waiting and report.ending is None and not is_complete(pod, report.runtime)


def _condition(name: str, wanted: tuple[bool, str, str], old: Object | None, now: datetime) -> Object:
    ok, reason, message = wanted
    status = "True" if ok else "False"
    unchanged = old is not None and old.get("status") == status and old.get("lastTransitionTime")
    body: Object = {
        "type": name,
        "status": status,
        "lastTransitionTime": old["lastTransitionTime"] if old and unchanged else format_time(now),
    }
    if reason:
        body["reason"] = reason
    if message:
        body["message"] = message
    return body


def _restart_conditions(pod: Object, phase: str, report: Report, now: datetime) -> list[Object]:
    """Returns whether all containers are being restarted, for a pod with such a rule."""
    if not can_restart_all(pod):
        return []
    name, wanted = "AllContainersRestarting", (False, "", "")
    if phase in spec.TERMINAL_PHASES:
        wanted = (False, "PodCompleted" if phase == "Succeeded" else "PodFailed", "")
    elif is_restarting_all(pod, report.runtime):
        wanted = (True, "RestartAllContainersStarted", "container exited with restart policy rule")
    return [_condition(name, wanted, conditions_by_type(conditions_of(pod)).get(name), now)]


def _disruption_conditions(pod: Object, ending: Ending | None, now: datetime) -> list[Object]:
    if ending is None or not ending.is_disruption:
        return []
    name, wanted = "DisruptionTarget", (True, "TerminationByKubelet", ending.message)
    return [_condition(name, wanted, conditions_by_type(conditions_of(pod)).get(name), now)]


def _resize_conditions(pod: Object, report: Report, now: datetime) -> list[Object]:
    """Returns the conditions of a resize that has not ended. They have no status False: the kubelet removes them."""
    if spec.is_terminal(pod) or report.ended:
        return []
    found: dict[str, tuple[str, str]] = {}
    if report.pending_resize is not None:
        found[RESIZE_PENDING] = (report.pending_resize.reason, report.pending_resize.message)
    if is_resizing(report.runtime, allocated_to(pod, report), report.applied_to_pod):
        found[RESIZE_IN_PROGRESS] = ("Error", report.resize_error) if report.resize_error else ("", "")
    old = conditions_by_type(conditions_of(pod))
    return [_condition(name, (True, *why), old.get(name), now) for name, why in found.items()]


def _initialized(pod: Object, phase: str, init: list[Object], regular: list[Object]) -> tuple[bool, str, str]:
    if phase == "Succeeded":
        return True, "PodCompleted", ""
    if any("containerID" in s for s in regular):
        return True, "", ""
    missing = []
    for status, container in zip(init, spec.init_containers(pod), strict=True):
        done = status["started"] if spec.is_sidecar(container) else _has_succeeded(status)
        if not done:
            missing.append(status["name"])
    if missing:
        return False, "ContainersNotInitialized", f"containers with incomplete status: [{' '.join(missing)}]"
    return True, "", ""


def _has_succeeded(status: Object) -> bool:
    terminated: Mapping[str, Any] | None = status["state"].get("terminated")
    return terminated is not None and terminated["exitCode"] == 0


def _containers_ready(pod: Object, phase: str, init: list[Object], regular: list[Object]) -> tuple[bool, str, str]:
    if phase == "Succeeded":
        return False, "PodCompleted", ""
    if phase == "Failed":
        return False, "PodFailed", ""
    long_running = [s for s, c in zip(init, spec.init_containers(pod), strict=True) if spec.is_sidecar(c)] + regular
    unready = [s["name"] for s in long_running if not s["ready"]]
    if unready:
        return False, "ContainersNotReady", f"containers with unready status: [{' '.join(unready)}]"
    return True, "", ""


def _ready(pod: Object, containers: tuple[bool, str, str]) -> tuple[bool, str, str]:
    """Returns whether all containers are ready and the conditions of all readiness gates are true."""
    if not containers[0]:
        return containers
    conditions = {kind: c["status"] for kind, c in conditions_by_type(conditions_of(pod)).items()}
    for gate in spec_of(pod).get("readinessGates") or []:
        name = gate["conditionType"]
        if name not in conditions:
            return (
                False,
                "ReadinessGatesNotReady",
                f'corresponding condition of pod readiness gate "{name}" does not exist.',
            )
        if conditions[name] != "True":
            return (
                False,
                "ReadinessGatesNotReady",
                f'the status of pod readiness gate "{name}" is not "True", but {conditions[name]}',
            )
    return True, "", ""
