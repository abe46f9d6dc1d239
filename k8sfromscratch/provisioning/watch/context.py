"""What the repairs and the resizes share: the machines, the API, the journal, and the lock of `apply`."""

import logging
from collections.abc import Sequence
from contextlib import AbstractContextManager, ExitStack
from pathlib import Path
from typing import Protocol

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import NODES, PERSISTENT_VOLUMES
from k8sfromscratch.core.watch_actions import ACTIONS_MAX, Action
from k8sfromscratch.machine_tool.nodes import list_bound_volumes
from k8sfromscratch.machine_tool.waiting import Clock
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.watch.cluster_api import ClusterApi
from k8sfromscratch.provisioning.watch.decisions.repairs import Machine
from k8sfromscratch.provisioning.watch.decisions.sizes import Pool
from k8sfromscratch.provisioning.watch.journal import Journal

log = logging.getLogger(__name__)

FAILURES = (ProvisioningError, OSError)
"""The errors of a `Site`."""
Pause = float | None
"""The seconds until the next step. None means that `watch` is idle: it releases the lock, and waits for a change."""


class Site(Protocol):
    """The machines of the applied file. Each call can be repeated, and raises one of FAILURES."""

    boot_s: float
    has_own_etcd: bool
    can_create: bool

    def list_machines(self) -> list[Machine]:
        """Returns them without their objects, masters first. Reads the applied file again if it has changed."""

    def lock(self, masters: Sequence[str]) -> AbstractContextManager[object]:
        """Keeps other commands away. Fails if one runs, or if none of these masters responds."""

    def count_healthy_members(self, masters: Sequence[str]) -> int:
        """Returns the number of these masters whose member of etcd works."""

    def responds(self, name: str) -> bool: ...

    def has_fence(self, name: str) -> bool: ...

    def is_suspended(self, name: str) -> bool: ...

    def fence(self, name: str) -> None:
        """Cuts the power, and confirms that."""

    def start(self, name: str) -> None: ...


class Lab(Site, Protocol):
    """A site with `can_create`."""

    def has_data(self, name: str) -> bool:
        """Searches a running machine for volumes, deleted volumes, backups and the registry's images."""

    def may_hide_data(self, name: str) -> bool:
        """Returns whether the machine can get data at any time without a trace in the API."""

    def check_deployment(self) -> None:
        """Fails if a deployment would bring something that no `apply` has."""

    def delete(self, name: str) -> None:
        """Deletes the machine with its disk."""

    def deploy(self, name: str) -> None:
        """Creates and deploys a machine of the applied file, and changes no other."""

    def list_pools(self) -> list[Pool]: ...

    def set_listed(self, name: str, *, is_listed: bool) -> None:
        """Changes the size of a pool in the applied file, so that it ends with this machine or before it."""

    def remove_node(self, name: str) -> None:
        """Drains a machine that has left the applied file, and removes it from the cluster."""


class Context:
    def __init__(self, api: ClusterApi, site: Site, file: Path, clock: Clock) -> None:
        self.api = api
        self.site = site
        self.clock = clock
        self.journal = Journal.load(file)
        self.seen_since_s = self.now_s
        """The end of the last outage of the API."""
        self._file = file
        self._saved = self.journal.model_copy(deep=True)
        self._lock: ExitStack | None = None
        self._notes: dict[str, str] = {}

    @property
    def now_s(self) -> float:
        return self.clock.now().timestamp()

    def save(self) -> None:
        if self.journal != self._saved:
            self.journal.save(self._file)
            self._saved = self.journal.model_copy(deep=True)

    def record(self, machine: str, name: str, cause: str) -> None:
        """Saves an action together with all other changes of the journal."""
        log.info("%s: %s: %s", machine, name, cause)
        action = Action(int(self.now_s), machine, name, cause)
        self.journal.unpublished = [*self.journal.unpublished, action][-ACTIONS_MAX:]
        self.save()

    def note(self, subject: str, text: str) -> None:
        """Logs a state once. An empty text ends it."""
        if text and self._notes.get(subject) != text:
            log.info("%s: %s", subject, text)
        self._notes[subject] = text

    @property
    def is_locked(self) -> bool:
        return self._lock is not None

    def lock(self, machines: Sequence[Machine]) -> Pause:
        """Another command may just have changed the cluster, so the caller must read it again before it acts."""
        stack = ExitStack()
        try:
            stack.enter_context(self.site.lock([other.name for other in machines if other.is_master and other.is_up]))
        except FAILURES as error:
            self.note("waiting", str(error))
            return None
        self.note("waiting", "")
        self._lock = stack
        return 0

    def unlock(self) -> None:
        if self._lock is not None:
            self._lock.close()
            self._lock = None

    def list_volume_holders(self) -> set[str]:
        """Returns the nodes to which a volume is bound, also one whose claim was just deleted."""
        volumes: list[Object] = [volume | {"status": {}} for volume in self.api.list_objects(PERSISTENT_VOLUMES)]
        return set(list_bound_volumes(volumes, self.api.list_objects(NODES))) if volumes else set()
