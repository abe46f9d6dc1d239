"""Ends the pods of the node before the machine stops. Upstream calls this graceful node shutdown.

    the machine stops ─► systemd sends SIGTERM to the kubelet ─► ordinary pods end ─► critical pods end ─► the kubelet ends

Upstream delays the shutdown with a lock of systemd-logind. That is not necessary here: systemd stops the kubelet before
the runtime and the network, because its unit starts after them. `TimeoutStopSec` of the unit must be longer than the
grace period.
"""

import asyncio
import logging
from collections.abc import Callable

from k8sfromscratch.api.pods import spec
from k8sfromscratch.components.kubelet.node.registration import NodeReporter
from k8sfromscratch.components.kubelet.pods.node_workers import Pods
from k8sfromscratch.components.kubelet.pressure.decisions.shutdown import (
    ShutdownPeriods,
    build_shutdown_ending,
    find_phases,
)
from k8sfromscratch.linux.command import CommandError, run_command

log = logging.getLogger(__name__)

CHECK_S = 0.1
REPORT_S = 5.0
"""Time limit for the last status of the pods, after they have ended."""
STATE_TIMEOUT_S = 5.0


class Shutdown:
    """Announces that the machine stops, and ends all pods unless the periods are 0."""

    def __init__(self, periods: ShutdownPeriods, pods: Pods, reporter: NodeReporter) -> None:
        self._periods, self._pods, self._reporter = periods, pods, reporter

    async def run(self) -> None:
        """Returns when all pods have ended or their time is over, and at once if only the kubelet restarts."""
        if not await is_machine_stopping():
            return
        await self._reporter.announce_shutdown()
        if not self._periods.total_s:
            return
        log.info("the machine stops: ending its pods within %g s", self._periods.total_s)
        self._reporter.refuse_pods()
        ended: list[str] = []
        for uids, grace_s in find_phases(self._pods.active(), self._periods):
            for uid in uids:
                self._pods.end(uid, build_shutdown_ending(grace_s))
            ended += uids
            await self._wait_for(uids, grace_s, self._pods.uses_resources)
        await self._wait_for(ended, REPORT_S, self._is_unreported)

    async def _wait_for(self, uids: list[str], limit_s: float, is_pending: Callable[[str], bool]) -> None:
        try:
            async with asyncio.timeout(limit_s):
                while any(is_pending(uid) for uid in uids):
                    await asyncio.sleep(CHECK_S)
        except TimeoutError:
            log.warning("%d pods have not ended after %g s", sum(map(is_pending, uids)), limit_s)

    def _is_unreported(self, uid: str) -> bool:
        return any(pod["metadata"]["uid"] == uid and not spec.is_terminal(pod) for pod in self._pods.objects())


async def is_machine_stopping() -> bool:
    """Returns whether systemd stops the whole machine, and not only this service."""
    try:
        done = await run_command("systemctl", "is-system-running", timeout_s=STATE_TIMEOUT_S, check=False)
    except CommandError as error:
        log.warning("cannot find out whether the machine stops: %s", error)
        return False
    return done.stdout.strip() == b"stopping"
