"""Logs of simulated containers, in the format of `decisions.logs`."""

from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.kubelet.pods.decisions.container_status import find_container_status
from k8sfromscratch.components.kubelet.simulated.decisions.behavior import PREFIX, Behavior

DEFAULT_LOG = f"This container is simulated. The annotation {PREFIX}logs sets its log.\n"


def read_run(pod: Object, container: str, behavior: Behavior, *, is_previous: bool = False) -> bytes | None:
    """Returns the log of a container's current or previous run, or None if there was no such run. Each run writes its
    log when it starts.
    """
    status = find_container_status(pod, container)
    state, last = status.get("state") or {}, status.get("lastState") or {}
    if "waiting" in state and not is_previous:
        state = last
    run = last.get("terminated") if is_previous else state.get("running") or state.get("terminated")
    if not run:
        return None
    stamp = str(run.get("startedAt") or "").replace("Z", ".000000000Z")
    text = DEFAULT_LOG if behavior.logs is None else behavior.logs
    return "".join(f"{stamp} stdout F {line}\n" for line in text.splitlines()).encode()
