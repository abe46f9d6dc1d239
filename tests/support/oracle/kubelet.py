"""A scripted kubelet for all nodes of the scenarios. It behaves the same on both control planes.

The first image of a pod selects its behavior: `bad…` runs but is never ready, `stuck…` stays Pending, and all others
become ready. A deleted pod fails with the exit code 143 and is removed. The annotation `age` moves the times of these
reports so many seconds into the past.
"""

import asyncio
import itertools
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import timedelta

from k8sfromscratch.api.errors import Conflict, Invalid, NotFound
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import LEASES, NODES, PODS
from k8sfromscratch.api.times import format_micro_time, format_time
from k8sfromscratch.client import Client
from k8sfromscratch.component_base.clock import Clock
from tests.support.oracle.objects import HOST, build, get_image, has_ended

DELAY_S = 0.15
"""Time to start or stop a pod. The controllers see the pod in between."""
_CONDITIONS = {"Ready": "True", "MemoryPressure": "False", "DiskPressure": "False", "PIDPressure": "False"}
_GONE = (NotFound, Conflict, Invalid)
"""Errors for a pod that was removed, or replaced by one with the same name."""


class Kubelet:
    def __init__(self, client: Client, clock: Clock) -> None:
        self._client, self._clock, self._addresses = client, clock, itertools.count()
        self.nodes: list[str] = []
        """The nodes that send heartbeats and run pods."""

    def format_ago(self, age_s: float = 0) -> str:
        return format_time(self._clock.now() - timedelta(seconds=age_s))

    def build_condition(self, kind: str, status: str) -> Object:
        now = self.format_ago()
        return {"type": kind, "status": status, "lastHeartbeatTime": now, "lastTransitionTime": now}

    async def add_node(
        self, name: str, labels: Mapping[str, str], taints: Sequence[Object] = (), **resources: str
    ) -> None:
        room = {"cpu": "64", "memory": "256Gi", "pods": "1000", **resources}
        meta = {
            "labels": {HOST: name, **labels},
            "annotations": {"volumes.kubernetes.io/controller-managed-attach-detach": "true"},
        }
        conditions = [self.build_condition(kind, status) for kind, status in _CONDITIONS.items()]
        status = {"capacity": room, "allocatable": room, "conditions": conditions}
        self.nodes.append(name)
        await self._client.create(NODES, build("node", name, meta, spec={"taints": list(taints)}, status=status))

    async def send_heartbeats(self, period_s: float) -> None:
        while True:
            await asyncio.sleep(period_s)
            for name in list(self.nodes):
                lease = {
                    "apiVersion": LEASES.api_version,
                    "kind": LEASES.kind,
                    "metadata": {"name": name, "namespace": "kube-node-lease"},
                    "spec": {"holderIdentity": name, "renewTime": format_micro_time(self._clock.now())},
                }
                await self._client.apply(LEASES, lease, field_manager="kubelet")

    async def start(self, pod: Object) -> None:
        await asyncio.sleep(DELAY_S)
        if get_image(pod).startswith("stuck") or pod["status"]["phase"] != "Pending":
            return
        high, low = divmod(next(self._addresses), 250)
        address, age_s = f"10.244.{high}.{low + 1}", _read_age_s(pod)
        status = self._build_status(pod, not get_image(pod).startswith("bad"), None, 0, age_s)
        status |= {"podIP": address, "podIPs": [{"ip": address}], "startTime": self.format_ago(age_s)}
        with suppress(*_GONE):
            await self._write(pod, status)

    async def stop(self, pod: Object, pods: Mapping[str, Object], is_holding: Callable[[], bool]) -> None:
        """Removes a deleted pod as soon as `is_holding` returns false. `pods` are the current pods of its namespace."""
        await asyncio.sleep(DELAY_S)
        while is_holding():
            await asyncio.sleep(DELAY_S)
        meta = pod["metadata"]
        with suppress(*_GONE):
            if not has_ended(pods.get(meta["name"], pod)):
                await self.report(pod, code=143, age_s=_read_age_s(pod))
            await self._client.delete(PODS, meta["name"], meta["namespace"], uid=meta["uid"], grace_period_s=0)

    async def report(
        self, pod: Object, *, ready: bool = False, code: int | None = None, restarts: int = 0, age_s: float = 0
    ) -> None:
        """Reports that a pod runs, or that it has ended with the exit code `code`."""
        await self._write(pod, self._build_status(pod, ready, code, restarts, age_s))

    def _build_status(self, pod: Object, is_ready: bool, code: int | None, restarts: int, age_s: float) -> Object:
        at = self.format_ago(age_s)
        ended = {"terminated": {"exitCode": code, "startedAt": at, "finishedAt": at}}
        state = {"running": {"startedAt": at}} if code is None else ended
        common = {"imageID": "", "ready": is_ready, "restartCount": restarts, "state": state}
        return {
            "phase": "Running" if code is None else "Failed" if code else "Succeeded",
            "conditions": [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": at}],
            "containerStatuses": [
                {"name": each["name"], "image": each["image"], **common} for each in pod["spec"]["containers"]
            ],
        }

    async def _write(self, pod: Object, status: Object) -> None:
        meta = pod["metadata"]
        patch = {"metadata": {"uid": meta["uid"]}, "status": status}
        await self._client.patch(
            PODS, meta["name"], patch, meta["namespace"], patch_type="strategic", subresource="status"
        )


def _read_age_s(pod: Object) -> int:
    return int(pod["metadata"].get("annotations", {}).get("age", 0))
