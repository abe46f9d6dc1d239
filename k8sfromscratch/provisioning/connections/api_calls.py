"""The calls of `MasterRemote` for the API. `machine_tool.nodes`, `objects` and `cluster_state` describe them."""

from collections.abc import Sequence
from typing import Any

from k8sfromscratch.machine_tool.api import Object
from k8sfromscratch.provisioning.connections.shell import Shell
from k8sfromscratch.provisioning.model.decisions.workloads import (
    Budget,
    Record,
    Workloads,
    parse_record,
    parse_workloads,
)


class ApiCalls:
    _shell: Shell

    def drain(self, names: Sequence[str], timeout_s: float, only: Sequence[str] | None = None) -> None:
        self._shell.call("nodes.drain", timeout_s + 90, names=names, timeout_s=timeout_s, only=only)

    def uncordon(self, *names: str) -> None:
        self._shell.call("nodes.uncordon", names=names)

    def list_unmanaged_pods(self, *names: str) -> list[str]:
        return list(self._shell.call("nodes.list_unmanaged_pods", names=names))

    def list_workloads(self, namespaces: Sequence[str]) -> dict[str, list[Object]]:
        return dict(self._shell.call("nodes.list_workloads", namespaces=namespaces))

    def evict(self, namespace: str, name: str) -> None:
        self._shell.call("nodes.evict", namespace=namespace, name=name)

    def delete_pod(self, namespace: str, name: str) -> None:
        self._shell.call("nodes.delete_pod", namespace=namespace, name=name)

    def revoke_node(self, name: str, time_s: float) -> str:
        return str(self._shell.call("nodes.revoke", name=name, time_s=time_s))

    def admit_node(self, name: str, fingerprint: str) -> str:
        return str(self._shell.call("nodes.admit", name=name, fingerprint=fingerprint))

    def demote_node(self, name: str) -> None:
        self._shell.call("nodes.demote", name=name)

    def delete_node(self, name: str) -> None:
        self._shell.call("nodes.delete", name=name)

    def apply_objects(self, manifests: Sequence[Object], absent: Sequence[str], *, is_dry: bool) -> list[str]:
        return list(self._shell.call("objects.deploy", manifests=manifests, absent=absent, is_dry=is_dry))

    def restore_objects(self) -> None:
        self._shell.call("objects.restore")

    def has_object(self, path: str) -> bool:
        return bool(self._shell.call("objects.exists", path=path))

    def read_cluster_state(self) -> dict[str, Any]:
        return dict(self._shell.call("cluster_state.read"))

    # Workloads: `machine_tool.workloads` describes these steps

    def read_workloads(self, expected: Sequence[str]) -> Workloads:
        found = self._shell.call("workloads.read", expected=expected)
        budgets = tuple(Budget(*budget) for budget in found["budgets"])
        record = parse_record(found["record"])
        return Workloads(parse_workloads(found["workloads"]), record, tuple(found["drained"]), budgets)

    def read_workload_record(self) -> Record:
        return parse_record(self._shell.call("workloads.read_record"))

    def write_workload_record(self, record: Record) -> None:
        self._shell.call("workloads.write_record", record=record)

    # Local volumes: `machine_tool.volumes` describes these steps

    def list_volume_objects(self) -> dict[str, list[Object]]:
        return dict(self._shell.call("volumes.list_objects"))

    def list_placement_objects(self) -> dict[str, list[Object]]:
        return dict(self._shell.call("volumes.list_placement_objects"))

    def begin_volume_moves(self, volumes: Sequence[Object]) -> None:
        self._shell.call("volumes.begin_moves", volumes=volumes)

    def rebind_volume(self, volume: Object, node: str) -> None:
        self._shell.call("volumes.rebind", volume=volume, node=node)

    def end_volume_move(self, name: str) -> None:
        self._shell.call("volumes.end_move", name=name)

    def close_volume(self, name: str, *, is_closed: bool = True) -> None:
        self._shell.call("volumes.close", name=name, is_closed=is_closed)

    # Restores: `machine_tool.restored_objects` describes these steps

    def read_claims(self, keys: Sequence[str]) -> dict[str, Object]:
        return dict(self._shell.call("restored_objects.read_claims", keys=keys))

    def bind_claim(self, namespace: Object, claim: Object, volume: Object) -> None:
        self._shell.call("restored_objects.bind", namespace=namespace, claim=claim, volume=volume)

    def replace_claim(self, earlier_uid: str, claim: Object, volume: Object) -> None:
        self._shell.call("restored_objects.replace_claim", earlier_uid=earlier_uid, claim=claim, volume=volume)

    def create_missing_objects(self, namespace: Object, objects: Sequence[Object]) -> dict[str, list[str]]:
        return dict(self._shell.call("restored_objects.create_missing", 3600, namespace=namespace, objects=objects))

    def end_volume_restore(self, name: str) -> None:
        self._shell.call("restored_objects.end_restore", name=name)
