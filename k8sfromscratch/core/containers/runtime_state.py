"""Observed state of a pod's sandboxes and containers.

The kubelet reads these values from the runtime (`node_interfaces.cri.interface`), and `plan` and `status` use them. A pod can have
several sandboxes, for example after a reboot, and several containers with the same name after restarts. The one with
the highest `attempt` is the current one.
"""

import enum
from dataclasses import field
from datetime import datetime

from k8sfromscratch.api.objects import Object
from k8sfromscratch.common.records import record


class ContainerState(enum.Enum):
    """The container states of CRI."""

    CREATED = "created"
    RUNNING = "running"
    EXITED = "exited"
    UNKNOWN = "unknown"


@record
class Sandbox:
    """A pod's sandbox. `ips` is empty until the network is ready, and for pods on the host's network."""

    id: str
    attempt: int
    ready: bool
    created_at: datetime
    ips: tuple[str, ...] = ()


@record
class Container:
    """A container of a pod.

    `attempt` is the restart count at its creation. `image` is the name from which it was created, `image_ref` the
    resolved image. `spec_hash` is the result of `spec_hash()` for its specification, or empty if that is unknown.
    `resources` are the requests and limits that the runtime applies, or None if they are unknown. `must_restart` is true
    if the kubelet stopped the container in order to start it again. `user` has the form of the field in a container's
    status, if the runtime reports it. `recursive_paths` are the mount points that are recursively read-only.
    """

    id: str
    name: str
    sandbox_id: str
    attempt: int
    state: ContainerState
    created_at: datetime
    started_at: datetime | None = None
    finished_at: datetime | None = None
    exit_code: int = 0
    reason: str = ""
    message: str = ""
    image: str = ""
    image_ref: str = ""
    spec_hash: str = ""
    log_path: str = ""
    resources: Object | None = None
    must_restart: bool = False
    user: Object | None = None
    recursive_paths: tuple[str, ...] = ()

    @property
    def alive(self) -> bool:
        """True if the container may have a process.

        This includes UNKNOWN: such a container must be stopped before its replacement.
        """
        return self.state in (ContainerState.RUNNING, ContainerState.UNKNOWN)


@record
class PodRuntime:
    """All sandboxes and containers of one pod, in any order."""

    sandboxes: tuple[Sandbox, ...] = ()
    containers: tuple[Container, ...] = ()
    _by_name: dict[str, list[Container]] = field(default_factory=dict, init=False, repr=False, compare=False)
    """The containers by name, newest first. The first search fills it."""

    @property
    def sandbox(self) -> Sandbox | None:
        """The newest sandbox, or None."""
        return max(self.sandboxes, key=lambda s: (s.attempt, s.created_at), default=None)

    def history(self, name: str) -> list[Container]:
        """Returns the containers with this name, newest first."""
        if not self._by_name:
            for container in sorted(self.containers, key=lambda c: (c.attempt, c.created_at), reverse=True):
                self._by_name.setdefault(container.name, []).append(container)
        return list(self._by_name.get(name, ()))

    def latest(self, name: str) -> Container | None:
        return next(iter(self.history(name)), None)

    def alive(self) -> list[Container]:
        return [c for c in self.containers if c.alive]


@record
class Health:
    """The probe results of one running container.

    `started` is true if the startup probe has succeeded or does not exist. `ready` also requires the readiness probe.
    If a probe has failed so that the container must be restarted, `failed` contains the message, and `failed_grace_s`
    the probe's terminationGracePeriodSeconds.
    """

    started: bool = True
    ready: bool = True
    failed: str = ""
    failed_grace_s: int | None = None


@record
class Waiting:
    """Why a container does not run: a ContainerStateWaiting."""

    reason: str
    message: str = ""


@record
class Ending:
    """Why the pod must end: `reason` and `message` for its status (DeadlineExceeded, Evicted, …).

    `rejected` is true if the node did not accept the pod. Then its containers have no status. `grace_s` shortens the
    pod's grace period. `is_disruption` is true if the pod itself is not the reason, so that controllers do not count it
    as a failure (condition DisruptionTarget).
    """

    reason: str
    message: str
    rejected: bool = False
    grace_s: float | None = None
    is_disruption: bool = False
