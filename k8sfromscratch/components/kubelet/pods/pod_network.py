"""Delays a pod's sandbox until the runtime has a network plugin.

Without the plugin, containerd can neither create a sandbox nor remove it, and each attempt would prolong the pod's
back-off. Pods of DaemonSets meet this case on each new node.
"""

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.components.kubelet.pods.context import Context
from k8sfromscratch.core.backoff import backoff_s

POLL_FIRST_S, POLL_MAX_S = 0.1, 1.0


async def wait_for_network(context: Context, pod: Object) -> None:
    """Returns at once for a pod in the host's network. Raises RuntimeFailure."""
    attempts = 0
    while not spec.is_on_host_network(pod) and not (found := await context.runtime.readiness()).network:
        if attempts == 0:
            message = f"network is not ready: container runtime network not ready: {', '.join(found.problems)}"
            context.events.event(pod, "Warning", "NetworkNotReady", message)
        await context.env.sleep(backoff_s(POLL_FIRST_S, POLL_MAX_S, attempts))
        attempts += 1
