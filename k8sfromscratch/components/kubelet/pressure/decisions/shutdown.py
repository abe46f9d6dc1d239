"""Decides in which order pods end before their node stops, and how much time each has."""

from collections.abc import Mapping

from k8sfromscratch.api.objects import Object
from k8sfromscratch.common.records import record
from k8sfromscratch.components.kubelet.decisions.signals import is_critical
from k8sfromscratch.core.containers.runtime_state import Ending

REASON, MESSAGE = "Terminated", "Pod was terminated in response to imminent node shutdown."


@record
class ShutdownPeriods:
    """The time for all pods, and the part of it at the end that only critical pods have. Raises ValueError."""

    total_s: float = 0.0
    critical_s: float = 0.0

    def __post_init__(self) -> None:
        if self.critical_s > self.total_s:
            raise ValueError("--shutdown-grace-period-critical-pods is longer than --shutdown-grace-period")


def find_phases(pods: Mapping[str, Object], periods: ShutdownPeriods) -> list[tuple[list[str], float]]:
    """Returns the UIDs of the pods that end together, and their time in seconds. Critical pods end last.

    Critical pods are static pods and those with a system priority. They may serve the others, for example with DNS.
    """
    critical = [uid for uid, pod in pods.items() if is_critical(pod)]
    others = [uid for uid in pods if uid not in critical]
    phases = [(others, periods.total_s - periods.critical_s), (critical, periods.critical_s)]
    return [(uids, limit_s) for uids, limit_s in phases if uids]


def build_shutdown_ending(grace_s: float) -> Ending:
    return Ending(REASON, MESSAGE, grace_s=grace_s, is_disruption=True)
