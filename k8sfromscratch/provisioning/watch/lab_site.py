"""The machines of a lab, which `watch` can also create and delete. `context.Lab` describes the methods.

It deploys only the applied file, and only to the machine that it adds or replaces. The manifests are never applied.
"""

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

from k8sfromscratch.api.objects import Object
from k8sfromscratch.machine_tool.layout import VOLUMES
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.sections import storage
from k8sfromscratch.provisioning.model.sections.nodes import parse_taints
from k8sfromscratch.provisioning.model.settings import ClusterSettings
from k8sfromscratch.provisioning.model.state_directory import KEEPS_STOPPED
from k8sfromscratch.provisioning.paths import PACKAGE
from k8sfromscratch.provisioning.permissions import write_private
from k8sfromscratch.provisioning.providers import pool_sizes
from k8sfromscratch.provisioning.providers.spec import ClusterSpec, parse_spec
from k8sfromscratch.provisioning.runner.lab_cluster import LabCluster
from k8sfromscratch.provisioning.runner.run import Outcome
from k8sfromscratch.provisioning.watch.decisions.sizes import Pool, estimate_memory_mib
from k8sfromscratch.provisioning.watch.site import SshSite

ADD = "k8sfromscratch.tasks.add_machines"
REMOVE = "k8sfromscratch.tasks.remove_machines"
REGISTRY = "/var/lib/docker-registry"


class LabSite(SshSite):
    can_create = True
    boot_factor_s = 90.0
    """After the machine has responded to SSH."""
    cluster: LabCluster

    def _count_masters(self) -> int:
        return self.cluster.spec.masters

    @contextmanager
    def lock(self, masters: Sequence[str]) -> Iterator[None]:
        self._refresh()  # the lock would create the directory of a destroyed lab
        with self._state_directory.lock(), super().lock(masters):
            yield

    def _build_command(self, name: str, command: str) -> list[str]:
        """The machine may have left the applied file."""
        return self.cluster.provider.access(self.cluster.provider.find_machine(name)).argv(command)

    def has_fence(self, name: str) -> bool:
        return True

    def is_suspended(self, name: str) -> bool:
        return self.cluster.provider.is_suspended(name)

    def fence(self, name: str) -> None:
        provider = self.cluster.provider
        if name in provider.list_existing():
            provider.stop(provider.find_machine(name), power_off=True)
        if provider.is_running(name) or provider.is_suspended(name):
            raise StepFailed(f"{name} is not off after the cut of its power")

    def start(self, name: str) -> None:
        provider = self.cluster.provider
        if name not in provider.list_existing():
            raise StepFailed(f"{name} no longer exists")
        provider.ensure(provider.find_machine(name))

    def has_data(self, name: str) -> bool:
        """The files on a raw disk cannot be seen."""
        if any(disk.use == "raw" for disk in self.cluster.provider.find_machine(name).extra_disks.values()):
            return True
        backups = self.cluster.spec.backups
        places = [backups.place] if backups and not backups.is_bucket else []
        return bool(self._ask(name, "find_data", VOLUMES, storage.DIRECTORY, REGISTRY, *places))

    def may_hide_data(self, name: str) -> bool:
        spec = self.cluster.spec
        backups = spec.select_backups(is_lab=True)
        is_master = spec.machine(name).role == "master"
        has_backups = backups is not None and not backups.is_bucket and (is_master or not backups.destination)
        return has_backups or (spec.registry and name == spec.machines[0].name)

    def check_deployment(self) -> None:
        cluster = self._open_strictly()
        cluster.check_deployment()
        _refuse_surplus(cluster)
        applied_s = cluster.source.read_saved_s()
        for file in (*_list_code(), *_list_inputs(cluster.spec)):
            if file.stat().st_mtime > applied_s:
                raise StepFailed(f"{file} has changed since the last deployment: run `kfs cluster apply`")

    def _open_strictly(self) -> LabCluster:
        """`cluster` lacks the settings that are no longer valid, such as a deleted hook."""
        return LabCluster.from_file(self._read_copy(), self._state_directory)

    def _read_copy(self) -> ClusterFile:
        return ClusterFile.read(self._state_directory.applied_file, is_copy=True)

    def delete(self, name: str) -> None:
        provider = self.cluster.provider
        if name in provider.list_existing():
            if provider.is_running(name) and self.has_data(name):
                raise StepFailed(f"{name} has volumes, deleted volumes or backups", code=Code.VOLUME_AT_RISK)
            provider.remove(name)

    def deploy(self, name: str) -> None:
        self.check_deployment()
        cluster = self._open_strictly()
        cluster.provider.ensure(cluster.spec.machine(name))
        self._sessions.close()  # the deployment locks the machine itself
        _require_success(cluster.build_pyinfra(limit=[name]).run([ADD], {KEEPS_STOPPED: True, "is_watch": True}))

    def remove_node(self, name: str) -> None:
        cluster = self._open_strictly()
        _refuse_surplus(cluster, name)
        self._sessions.close()
        data = {KEEPS_STOPPED: True, "prune": True, "deletes_machines": True, "is_watch": True}
        _require_success(cluster.build_pyinfra().run([REMOVE], data))

    def set_listed(self, name: str, *, is_listed: bool) -> None:
        pool, _, number = name.rpartition("-")
        copy = self._read_copy()
        copy = copy.override(copy.saved_overrides, "the last deployment")
        resized = replace(copy, values=pool_sizes.set_size(copy.values, pool, int(number) - (not is_listed)))
        if is_listed != any(machine.name == name for machine in parse_spec(resized).machines):
            raise StepFailed(f"`min` and `max` of the pool {pool} no longer allow this size")
        write_private(self._state_directory.applied_file, resized.build_copy(resized.values))

    def list_pools(self) -> list[Pool]:
        spec = self.cluster.spec
        pools = []
        for name, pool in spec.pools.items():
            if pool.max is not None:
                names = tuple(machine.name for machine in spec.machines if machine.pool == name)
                next_node = _predict_node(spec, f"{name}-{len(names) + 1}") if len(names) < pool.max else None
                pools.append(Pool(name, names, len(names) > pool.min, next_node))
        return pools


def _refuse_surplus(cluster: LabCluster, leaving: str = "") -> None:
    """An `apply` that has failed can leave machines that the applied file lacks."""
    if surplus := {*cluster.spec.surplus(cluster.provider.list_existing())} - {leaving}:
        raise StepFailed(f"the applied file lacks the machine {min(surplus)}: run `kfs cluster apply`")


def _predict_node(spec: ClusterSpec, name: str) -> Object:
    machine = spec.build_machine(name)
    own = spec.merge_node_settings(machine)
    labels = spec.node_labels | own.labels | {"kubernetes.io/hostname": name}
    allocatable = {"memory": f"{estimate_memory_mib(machine.memory_mb, spec.control_plane)}Mi"}
    if "cpus" in spec.traits.pool_fields:
        allocatable["cpu"] = str(machine.cpus)
    if "architecture" in spec.traits.pool_fields:
        labels["kubernetes.io/arch"] = machine.architecture
    return {
        "metadata": {"name": name, "labels": labels},
        "spec": {"taints": parse_taints([*spec.node_taints, *own.taints])},
        "status": {"allocatable": allocatable},
    }


def _list_code() -> Iterator[Path]:
    """Yields the files of this package. In a checkout, the roles and the templates are behind links."""
    for folder, _, names in os.walk(PACKAGE, followlinks=True):
        if not folder.endswith("__pycache__"):
            yield from filter(Path.exists, (Path(folder, name) for name in names))


def _list_inputs(spec: ClusterSpec) -> Iterator[Path]:
    """Yields the files of this host that the settings name, and that the deployment of a machine can read."""
    settings = spec.model_dump(mode="json", include=ClusterSettings.model_fields.keys() - {"manifests", "backups"})
    for text in _list_texts([settings, spec.backups.s3.model_dump() if spec.backups else {}]):
        if text.startswith("/") and (path := Path(text)).exists():
            yield from (path, *filter(Path.exists, path.rglob("*")))


def _list_texts(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _list_texts(item)


def _require_success(outcome: Outcome) -> None:
    if outcome.status != 0:
        raise StepFailed(f"the deployment has failed: see {outcome.log}")
