"""The calls of `Remote` for a damaged cluster: its diagnosis, a full etcd, reboots, and the data of volumes."""

import io
import json
import stat
import tarfile
import zlib
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import IO, Any, cast

from k8sfromscratch.core.lifecycle.keys import DUE, MACHINES, TAKEN, parse_key_set
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.machine_tool.api import Object
from k8sfromscratch.machine_tool.pod_test import select_peers
from k8sfromscratch.provisioning.connections.remote import Check
from k8sfromscratch.provisioning.connections.volume_calls import Room
from k8sfromscratch.provisioning.model.decisions.differences import Step
from k8sfromscratch.provisioning.model.decisions.listings import Listing
from k8sfromscratch.provisioning.model.decisions.local_volumes import Storage
from k8sfromscratch.provisioning.model.decisions.observations import (
    Clues,
    Disk,
    Examination,
    PodTestPlan,
    PodTestResult,
    Service,
)
from tests.support.fake_machines.machine_calls import PORTS, MachineCalls, changing, reading
from tests.support.fake_machines.releases import list_differences
from tests.support.fake_machines.store import Store, build_volume_object
from tests.support.fake_machines.system import SYSTEMD, name_timer

YEAR_S = 365 * 86400


class RepairCalls(MachineCalls):
    # The diagnosis

    @reading
    def examine(
        self, checks: Mapping[str, tuple[str, str]], ports: Sequence[tuple[str, int]], sysctls: Mapping[str, str]
    ) -> Examination | None:
        host, now_s = self._host, self._network.clock.now().timestamp()
        if host.code is None:
            return None
        units = {*host.units, *(unit for unit, _ in checks.values())}
        keys = parse_key_set(host.files[layout.KEYS]) if layout.KEYS in host.files else None
        records = {name: text for name, text in keys.files.items() if name in (MACHINES, DUE, TAKEN)} if keys else {}
        end_s = now_s - 1 if host.expired else now_s + YEAR_S
        return Examination(
            [now_s + host.clock_offset_s] * 2,
            {unit: self._describe_service(unit) for unit in sorted(units)},
            {name: (each[0], "refused") for name, each in checks.items() if not self._passes(Check(*each))},
            [Disk("/var/lib", host.free_bytes)],
            {layout.KUBELET_KUBECONFIG: (end_s - YEAR_S, end_s)},
            closed_ports=[(*each, state) for each in ports if (state := self._probe(*each)) != "open"],
            listening_ports=[port for port, unit in PORTS.items() if unit in host.running],
            changed_files=[*list_differences(host.good.settings, host.list_settings())] if host.good else [],
            release=host.code,
            unfinished="restore" if host.is_restore_unfinished else host.describe_release().interrupted_command,
            has_etcd_data=host.data is not None,
            etcd=self._describe_members(),
            keys=keys and replace(keys, files=records),
        )

    def _describe_service(self, unit: str) -> Service:
        host = self._host
        if SYSTEMD + unit not in host.files:
            return Service("missing", is_enabled=False)
        if host.is_crashing(unit):
            return Service("crashing", log="Traceback")
        started = name_timer(unit) if SYSTEMD + name_timer(unit) in host.files else unit
        return Service("running" if started in (*host.running, *host.timers) else "stopped", started in host.enabled)

    @reading
    def read_cluster_objects(self, namespaces: Sequence[str]) -> dict[str, Any]:
        store = self._get_api()
        drained = [name for name, node in store.nodes.items() if node.cordoned_by == "deployment"]
        found: dict[str, Any] = {
            "missing": [] if store.addons else ["daemonset/addons"],
            "edited": [],
            "unavailable": {},
            "replaceable": [],
            "leases": [],
            "last_lines": {},
            "applications": {},
        }
        found["heavy_writers"] = store.heavy_writers
        found["has_disrupted_workloads"] = bool(store.record)
        return {**self.list_workloads(namespaces), **found, "drained": drained, "moving": list(store.moves)}

    @reading
    def test_pods(self, plan: PodTestPlan) -> PodTestResult:
        """Fake machines have no pod network, so it never fails. `tests/search/provisioner/clusters/damaged` breaks a real one."""
        self._get_api(writes=True)
        nodes = plan.nodes
        pods = {name: {"received": {other: ["small", "full"] for other in select_peers(name, nodes)}} for name in nodes}
        return PodTestResult({name: pod | {"service": ""} for name, pod in pods.items()})

    @reading
    def read_clues(self, units: Sequence[str]) -> Clues:
        return Clues()

    # A full etcd

    @changing
    def compact_store(self) -> None:
        self._get_members().history_bytes = 0

    @changing
    def defragment_member(self) -> None:
        self._get_members()

    @changing
    def clear_space_alarm(self) -> None:
        self._get_members().has_alarm = False

    # Reboots

    @changing
    def prepare_update(self) -> None:
        """It changes only the package manager's lists."""

    @changing
    def update_system(self) -> None:
        self._host.updates += 1

    @changing
    def reboot(self) -> str:
        if len(self._world.hosts) > 1:
            self._stop_containers()
        self._host.boot()
        return str(self._host.boots - 1)

    @reading
    def reconnect(self) -> str:
        self._host.lock = None
        return str(self._host.boots)

    # Volumes

    @reading
    def measure_volumes(self, names: Sequence[str]) -> Storage:
        sizes_bytes = {name: len(data) for name, data in self._host.volumes.items() if name in names}
        return Storage(self._host.free_bytes, sizes_bytes, self._host.disk_bytes)

    @reading
    def list_volumes(self, names: Sequence[str]) -> set[str]:
        return self._host.volumes.keys() & names

    @reading
    def has_uploaded_volume(self, name: str) -> bool:
        return name in self._host.uploaded

    @reading
    def is_volume_used(self, name: str) -> bool:
        """Each volume has a pod, which runs unless the node is drained."""
        host = self._host
        if replica := self._world.applications.find(name):
            return self._world.applications.find_host(self._world, replica) is host
        stores = [each for each in self._world.stores.values() if self._world.has_quorum(each)]
        nodes = [store.nodes.get(self._name) for store in stores if store.volumes.get(name) == self._name]
        return name in host.pinned_volumes or any(node and not node.cordoned_by for node in nodes)

    def _get_volume(self, name: str, *, is_uploaded: bool = False) -> bytes:
        if (data := (self._host.uploaded if is_uploaded else self._host.volumes).get(name)) is None:
            raise self._fail(f"{name}: No such file or directory")
        return data

    @reading
    def download_volume(self, name: str, output: IO[bytes], *, from_snapshot: bool = False) -> bool:
        data = self._get_volume(name)
        entry = tarfile.TarInfo("./folder" * 600 if name in self._host.deep_volumes else "./data")
        entry.size = len(data)
        with tarfile.open(fileobj=output, mode="w:gz") as tar:
            tar.addfile(entry, io.BytesIO(data))
        return False

    @changing
    def upload_volume(self, name: str, archive: Path, room: Room | None = None) -> None:
        self._host.uploaded.pop(name, None)
        with tarfile.open(archive) as tar:
            (entry,) = tar.getmembers()
            if len(entry.name) >= 4096:
                raise self._fail("tar: Cannot open: File name too long")
            self._host.uploaded[name] = cast("IO[bytes]", tar.extractfile(entry)).read()

    @reading
    def hash_volume(self, name: str, *, is_uploaded: bool) -> str:
        return self._get_volume(name, is_uploaded=is_uploaded).hex()

    @changing
    def discard_upload(self, name: str) -> None:
        self._host.uploaded.pop(name, None)

    @reading
    def stamp_volume(self, name: str) -> str:
        return self._get_volume(name).hex()

    @reading
    def list_volume_entries(self, name: str, *, is_uploaded: bool) -> Listing:
        """A volume has one file with one block."""
        data = self._get_volume(name, is_uploaded=is_uploaded)
        entry = {"name": "data", "kind": stat.S_IFREG, "size_bytes": len(data), "blocks": [(0, data.hex())]}
        return Listing(zlib.compress(f"{json.dumps(entry)}\n".encode()))

    @reading
    def read_volume_blocks(self, name: str, blocks: Sequence[tuple[str, int]]) -> list[str]:
        return [self._get_volume(name).decode() for _ in blocks]

    @changing
    def patch_upload(self, name: str, steps: Sequence[Step], *, is_last: bool) -> None:
        self._get_volume(name, is_uploaded=True)
        for step in steps:
            if step["action"] == "write":
                self._host.uploaded[name] = step["data"].encode()

    @changing
    def set_volume_aside(self, name: str, folder: str) -> None:
        self._host.volumes_aside += tuple(filter(None, [self._host.volumes.pop(name, None)]))

    @changing
    def use_uploaded_volume(self, name: str, folder: str) -> None:
        host = self._host
        if name in host.uploaded:
            host.volumes_aside += tuple(filter(None, [host.volumes.get(name)]))
            host.volumes[name] = host.uploaded.pop(name)
        self._get_volume(name)

    @reading
    def list_volume_objects(self) -> dict[str, list[Object]]:
        store = self._get_api()
        return self._list_volume_objects(store) | {"persistentvolumeclaims": [], "moving": list(store.moves.values())}

    @reading
    def list_placement_objects(self) -> dict[str, list[Object]]:
        return self._list_volume_objects(self._get_api()) | {"namespaces": []}

    def _list_volume_objects(self, store: Store) -> dict[str, list[Object]]:
        applications = self._world.applications
        objects = applications.build_objects(self._world, store)
        others = [pod for pod in store.list_volume_pods() if not applications.find(pod["metadata"]["name"])]
        return {
            "nodes": objects["nodes"],
            "persistentvolumes": [build_volume_object(name, node) for name, node in store.volumes.items()],
            "pods": [*objects["pods"], *others],
        }

    @changing
    def begin_volume_moves(self, volumes: Sequence[Object]) -> None:
        self._get_api(writes=True).moves |= {each["metadata"]["name"]: each for each in volumes}

    @changing
    def rebind_volume(self, volume: Object, node: str) -> None:
        store = self._get_api(writes=True)
        name = volume["metadata"]["name"]
        if (source := store.volumes.get(name)) in store.nodes and not self._world.is_ready(store, source):
            store.stranded.setdefault(name, source)
        store.volumes[name] = node

    @changing
    def end_volume_move(self, name: str) -> None:
        self._get_api(writes=True).moves.pop(name, None)
