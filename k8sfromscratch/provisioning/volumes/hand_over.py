"""Moves the volumes that pods use together from one node to another. All functions raise StepFailed.

    copy ─► evict their pods ─► send the last changes, compare ─► record the move ─► stop the source's kubelet
    ─► the files are unchanged ─► replace the PersistentVolumes ─► use the copies ─► start the kubelet ─► pods are ready

A PersistentVolume is replaced only directly after the comparison. An interrupted move therefore evicts and compares
again, because pods may have written to the source since. The source's other pods keep running.

No step deletes the source. It moves into a hidden folder, so that no restore takes it for the present data.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from k8sfromscratch.api.objects import Object, key_of
from k8sfromscratch.core.lifecycle.backups import format_time
from k8sfromscratch.provisioning.cluster.deployment import Machine, run_on_all
from k8sfromscratch.provisioning.cluster.health_checks import NODE_PAGES, http_check
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.connections.remote import Check, Remote
from k8sfromscratch.provisioning.disruption.disruption import Disruption, uncordon_all
from k8sfromscratch.provisioning.disruption.drain import refuse_returning_pods, require_unused
from k8sfromscratch.provisioning.errors import ProvisioningError, StepFailed
from k8sfromscratch.provisioning.keys.key_copies import record_moved_volume
from k8sfromscratch.provisioning.model.decisions.local_volumes import (
    LocalVolume,
    build_moved,
    list_local_volumes,
    list_stranded,
    list_users,
)
from k8sfromscratch.provisioning.model.decisions.rollout import KUBELET
from k8sfromscratch.provisioning.preflight.observed_cluster import ObservedCluster
from k8sfromscratch.provisioning.volumes.copies import complete_copy, copy_while_running

NODE_READY_S = 60


@dataclass(frozen=True)
class HandOver:
    cluster: ObservedCluster
    api: MasterRemote
    node: str
    """The source."""
    target: Machine
    closed: Sequence[str] = ()
    """The nodes that leave. They stay cordoned, so that no pod creates a volume there."""

    @property
    def _source(self) -> Remote:
        return self.cluster.responding[self.node]

    def move(self, volumes: Sequence[LocalVolume]) -> None:
        with self._undoing(volumes):
            refuse_returning_pods(list_users(volumes, self.api.list_volume_objects()["pods"]))
            for volume in volumes:
                copy_while_running(volume, self._source, self.target)
            disruption = self._evict(volumes)
            moved = self._list_remaining(volumes)
            stamps = self._complete_copies([*moved])
        with self._reporting_interruption():
            if moved:
                self.api.begin_volume_moves([*moved.values()])
                self._freeze(stamps)
            self.switch([*moved.values()])
        for volume in moved:
            self.cluster.deployment.report.notify(f"The {volume} has moved from {self.node} to {self.target.name}")
        self._wait(disruption)

    def resume(self, moved: Mapping[LocalVolume, Object]) -> None:
        """Continues an interrupted move whose source still has the newest files."""
        with self._reporting_interruption():
            disruption = self._evict([*moved])
            self._freeze(self._complete_copies([*moved]))
            self.switch([*moved.values()])
        self._wait(disruption)

    def _evict(self, volumes: Sequence[LocalVolume]) -> Disruption:
        self._start_kubelet()
        if not self._source.test_health([Check(KUBELET, f"node {self.node}")], NODE_READY_S)[0]:
            self._require_no_pods(volumes)
        users = list_users(volumes, self.api.list_volume_objects()["pods"])
        disruption = Disruption(self.cluster.deployment, self.api, self.node, only=[key_of(pod) for pod in users])
        disruption.evict(closed=self.closed)
        return disruption

    def _require_no_pods(self, volumes: Sequence[LocalVolume]) -> None:
        """A node that is not ready cannot stop its pods. Only a deployment repairs it, and only if it is in the file."""
        is_listed = any(machine.name == self.node for machine in self.cluster.deployment.machines)
        advice = "run `kfs cluster check`" if is_listed else f"list {self.node} again, and run `kfs cluster apply`"
        for volume in volumes:
            if self._source.is_volume_used(volume.name):
                raise StepFailed(
                    f"the node {self.node} is not ready, so it cannot stop the pods of the {volume}: {advice}",
                    code=Code.VOLUME_IN_USE,
                )

    def _list_remaining(self, volumes: Sequence[LocalVolume]) -> dict[LocalVolume, Object]:
        """Returns the new object of each volume. Ephemeral volumes have ended with their pods."""
        present = self.api.list_volume_objects()["persistentvolumes"]
        objects = {key_of(found): found for found in present}
        remaining = list_local_volumes(present)
        for volume in volumes:
            if volume not in remaining:
                self.target.remote.discard_upload(volume.name)
        return {
            volume: build_moved(objects[volume.name], self.target.name) for volume in volumes if volume in remaining
        }

    def _complete_copies(self, volumes: Sequence[LocalVolume]) -> dict[LocalVolume, str]:
        """Returns the stamp that each source had before its comparison."""
        require_unused(self._source, volumes)
        stamps = {volume: self._source.stamp_volume(volume.name) for volume in volumes}
        for volume in volumes:
            complete_copy(volume, self._source, self.target)
        return stamps

    def _freeze(self, stamps: Mapping[LocalVolume, str]) -> None:
        """No pod can start and write from now on. The kubelet returns before its node counts as not ready."""
        self._source.stop_services(["kubelet"])
        require_unused(self._source, [*stamps])
        for volume, stamp in stamps.items():
            if self._source.stamp_volume(volume.name) != stamp:
                raise StepFailed(
                    f"the {volume} has changed after its comparison: stop the program that writes to it",
                    code=Code.VOLUME_COPY_FAILED,
                )

    def switch(self, volumes: Sequence[Object], *, has_files: bool = True) -> None:
        """Lets pods use the copies. `volumes` are the results of `build_moved`.

        A copy gets its name last, because the provisioner deletes an empty directory that belongs to another node.
        """
        deployment = self.cluster.deployment
        aside = f"before-{format_time(deployment.clock.now())}"
        # After an interruption, the source may be in the file again.
        others = [remote for name, remote in self.cluster.responding.items() if name != self.target.name]
        for volume in volumes:
            name = key_of(volume)
            self.api.rebind_volume(volume, self.target.name)
            record_moved_volume(deployment, name, self.target.name)
            if has_files:
                self.target.remote.use_uploaded_volume(name, aside)
            _set_aside(others, name, aside)
        self._delete_stranded_pods(list_local_volumes(volumes))
        if self.node in self.cluster.responding:
            self._start_kubelet()
            if self.node not in self.closed:
                self.api.uncordon(self.node)
        for volume in volumes:
            self.api.end_volume_move(key_of(volume))

    def _delete_stranded_pods(self, volumes: Sequence[LocalVolume]) -> None:
        """A source that was down could not evict its pods."""
        for pod in list_stranded(list_users(volumes, self.api.list_volume_objects()["pods"]), self.node):
            self.api.delete_pod(pod["metadata"]["namespace"], pod["metadata"]["name"])

    def _start_kubelet(self) -> None:
        if not self._source.test_health([http_check("kubelet", f"http://127.0.0.1:{NODE_PAGES['kubelet']}")])[0]:
            self._source.restart_service("kubelet")

    def _wait(self, disruption: Disruption) -> None:
        try:
            disruption.wait()
        except StepFailed as error:
            advice = (
                f"The volume is on {self.target.name}. `kfs cluster volume move CLAIM NODE` moves it to another node"
            )
            raise StepFailed(f"{error}\n{advice}. {self._serve_again()}") from error

    @contextmanager
    def _undoing(self, volumes: Sequence[LocalVolume]) -> Iterator[None]:
        try:
            yield
        except ProvisioningError as error:
            for volume in volumes:
                with suppress(StepFailed):  # the next move replaces it
                    self.target.remote.discard_upload(volume.name)
            raise StepFailed(
                f"{error}\nThe {volumes[0]} has not moved, and no machine has left. {self._serve_again()} Repair the"
                " cause, and repeat the command. `kfs cluster check` finds most causes"
            ) from error

    @contextmanager
    def _reporting_interruption(self) -> Iterator[None]:
        try:
            yield
        except ProvisioningError as error:
            state = Code.VOLUME_MOVE_INTERRUPTED.mark(f"The move to {self.target.name} is unfinished")
            raise StepFailed(
                f"{error}\n{state}. {self._serve_again()} Repair the cause, and run `kfs cluster apply`"
            ) from error

    def _serve_again(self) -> str:
        """Lets the nodes run pods again after a failure. Returns what is left."""
        left = []
        try:
            self._start_kubelet()
        except StepFailed:
            left.append(f"The kubelet of {self.node} may be stopped: run `systemctl start kubelet` there.")
        for name in uncordon_all(self.api, dict.fromkeys((self.node, *self.closed))):
            left.append(f"{name} may still be cordoned: run `kubectl uncordon {name}`.")
        return " ".join(left) or f"{self.node} accepts pods."


def _set_aside(machines: Sequence[Remote], name: str, folder: str) -> None:
    """Also deletes the copies that earlier attempts have left on other targets."""

    def clear(machine: Remote) -> None:
        machine.set_volume_aside(name, folder)
        if machine.has_uploaded_volume(name):
            machine.discard_upload(name)

    run_on_all(clear, machines)
