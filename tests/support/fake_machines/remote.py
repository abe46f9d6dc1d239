"""`FakeRemote`: the calls of `machine_calls` and `repair_calls`, and those for etcd's members, the cluster's data and the API."""

import base64
import json
import re
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import IO, Any

from k8sfromscratch.components.pki.config import Expectation
from k8sfromscratch.core.lifecycle.rotation import find_unlisted_nodes
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.machine_tool.api import Object
from k8sfromscratch.machine_tool.objects import ANNOTATION, MASTER_ROLE
from k8sfromscratch.machine_tool.workloads import summarize
from k8sfromscratch.provisioning.connections.master_remote import StoreMember
from k8sfromscratch.provisioning.files import File
from k8sfromscratch.provisioning.model.decisions.rollout import APISERVER, ETCD
from k8sfromscratch.provisioning.model.decisions.topology import Etcd, EtcdData
from k8sfromscratch.provisioning.model.decisions.workloads import Record, Workloads, parse_workloads
from tests.support.fake_machines.applications import EvictionRefused
from tests.support.fake_machines.artifacts import ADDONS_IMAGE
from tests.support.fake_machines.machine_calls import changing, reading
from tests.support.fake_machines.processes import Process, parse_unit
from tests.support.fake_machines.shared_calls import SharedCalls
from tests.support.fake_machines.store import FakeMember, FakeNode, Store, read_database
from tests.support.fake_machines.system import SYSTEMD

POD_READ_S = 0.0002
"""With a delay, the time in which a master lists and summarizes one pod."""


class FakeRemote(SharedCalls):
    """Reaches the machine that has the address when the run begins."""

    # The members of etcd

    @reading
    def read_members(self) -> Etcd | None:
        return self._describe_members()

    @changing
    def add_member(self, address: str) -> str:
        store = self._get_members()
        if all(each.address != address for each in store.members.values()):
            if any(each.is_learner for each in store.members.values()):
                raise self._fail("etcd rejects Cluster/MemberAdd: too many learner members in cluster")
            store.members[self._world.create_id()] = FakeMember("", address, is_learner=True)
        others = {number: each.address for number, each in store.members.items() if each.address != address}
        return ",".join(f"{number:x}={layout.build_peer_url(each)}" for number, each in others.items())

    @changing
    def promote_member(self, member: int) -> None:
        self._get_members().members[member].is_learner = False

    @changing
    def move_member(self, member: int, address: str) -> None:
        self._get_members().members[member].address = address

    @changing
    def elect_member(self, member: int, leader_address: str) -> None:
        store = self._get_members()
        if store.members[store.leader].address == leader_address:
            store.leader = member

    @changing
    def remove_member(self, member: int) -> None:
        self._get_members().members.pop(member, None)

    @changing
    def start_member(self, files: Sequence[File], variables: Mapping[str, str]) -> None:
        host, world = self._host, self._world
        for file in files:
            host.write(file)
        host.reload()
        member = Process(host.loaded[ETCD], host.code, {})
        peers = variables.get("ETCD_INITIAL_CLUSTER", "")
        if host.data is None and variables.get("ETCD_INITIAL_CLUSTER_STATE") == "new":
            store = Store(world.create_id(), {world.create_id(): FakeMember("", member.peer_address)})
            world.stores[store.id] = store
            self._join(store, member)
        elif host.data is None:
            for peer in world.hosts.values():
                found = world.find_local_store(peer)
                if found and any(layout.build_peer_url(each) in peers for each in peer.addresses):
                    self._join(found, member)
        host.start(ETCD)

    def _join(self, store: Store, process: Process) -> None:
        """A member that has started before cannot start again with an empty disk."""
        for number, member in store.members.items():
            if member.address == process.peer_address and not member.name:
                member.name = process.unit.flags["name"]
                self._host.data = EtcdData(store.id, number)

    @reading
    def wait_for_member(self) -> None:
        self._network.clock.sleep(1)
        if self._host.find_working(ETCD) is None:
            raise self._fail("the new member of etcd has ended before it had the cluster's data")

    @changing
    def discard_member(self) -> None:
        self._host.stop(ETCD)
        self._host.set_data_aside()

    # The cluster's data

    def _select_store(self) -> tuple[str, Store, bool]:
        """Returns the best endpoint in the apiserver's unit, its store, and whether that has a quorum."""
        host, world = self._host, self._world
        unit = host.files.get(SYSTEMD + APISERVER)
        urls = parse_unit(unit).flags["etcd-servers"].split(",") if unit else []
        for url in urls:
            if store := world.find_store(host, url):
                return url, store, True
        if urls and host.data and host.find_working(ETCD):
            return "https://127.0.0.1:2379", world.stores[host.data.cluster_id], False
        raise self._fail("no member of etcd responds")

    @reading
    def select_store_member(self) -> StoreMember:
        endpoint, store, has_quorum = self._select_store()
        return StoreMember(endpoint, store.revision, has_quorum)

    @reading
    def download_snapshot(self, endpoint: str, output: IO[bytes]) -> str:
        store = self._select_store()[1]
        store.write_snapshot(output, self._world.applications.build_objects(self._world, store))
        return self._host.files.get(layout.ENCRYPTION, "")

    @reading
    def read_store_content(self, access: Mapping[str, Any] | None = None) -> dict[str, Any]:
        store = self._world.find_store(self._host, access["endpoints"][0]) if access else self._select_store()[1]
        if store is None or not self._world.has_quorum(store):
            raise self._fail("no member of etcd responds")
        count, digest = len(store.objects) + len(store.nodes), json.dumps(store.objects, sort_keys=True)
        return {"cluster_id": store.id, "objects": count, "digest": digest, "authority": store.authority}

    @reading
    def read_free_bytes(self) -> int:
        return self._host.free_bytes

    @changing
    def stage_data(self, database: Path) -> None:
        self._host.staged, restored = read_database(database)
        store = self._world.stores.setdefault(restored.id, restored)
        store.members[self._host.staged.member_id] = FakeMember(self._name, self._address)

    @changing
    def use_staged_data(self) -> None:
        if self._host.staged is None or self._host.data:
            raise self._fail("mv: Directory not empty" if self._host.data else "mv: No such file or directory")
        self._host.data, self._host.staged = self._host.staged, None

    @changing
    def block_deployments(self) -> None:
        self._host.is_restore_unfinished = True

    @changing
    def allow_deployments(self) -> None:
        if not self._host.is_restore_unfinished:
            raise self._fail("rm: No such file or directory")
        self._host.is_restore_unfinished = False

    @changing
    def set_data_aside(self, folder: str) -> None:
        self._host.set_data_aside()

    @changing
    def set_keys_aside(self, folder: str, *, with_certificates: bool) -> None:
        paths = (layout.KEYS, layout.EXTERNAL_ETCD, *([layout.PKI, layout.ENCRYPTION] if with_certificates else []))
        for path, text in self._host.delete_files(paths).items():
            self._host.write(File(path.replace(layout.KUBERNETES, f"{layout.KUBERNETES}/{folder}"), text))

    # The API of this master

    @changing
    def list_rotation_obstacles(self, expected: Expectation) -> list[str]:
        """On a master, it also writes all Secrets again, with the key that its apiserver uses."""
        if expected.node_name:
            is_stale = self._host.has_stale_tokens and "tokens" in expected.conditions
            obstacles = [f"a pod on {expected.node_name} has an old token"] * is_stale
        else:
            store = self._get_api()
            obstacles = [*find_unlisted_nodes(expected.machines, store.nodes), *self._world.rotation_obstacles]
            if "secrets" in expected.conditions and not obstacles:
                store.secret_key = self._host.running[APISERVER].secret_keys[0]
        self._network.clock.sleep(expected.within_s if obstacles else 0)
        return obstacles

    @changing
    def drain(self, names: Sequence[str], timeout_s: float, only: Sequence[str] | None = None) -> None:
        store = self._get_api(writes=True)
        nodes = {name: store.nodes[name] for name in names if name in store.nodes}
        ready = [node for name, node in nodes.items() if self._world.is_ready(store, name)]
        if protected := [pod for node in ready for pod in node.protected_pods if only is None]:
            self._network.clock.sleep(timeout_s)
            raise self._fail(f"{protected[0]}: its disruption budget allows no eviction")
        for node in nodes.values():
            node.cordoned_by = node.cordoned_by or "deployment"
        free = [node for node in store.nodes.values() if not node.cordoned_by]
        for node in ready if only is None else ():
            for other in free[-1:]:
                other.pods += node.pods
            node.pods = node.unmanaged_pods = ()
        working = [name for name in nodes if self._world.is_ready(store, name)]
        applications = self._world.applications
        self._network.violations += applications.check_batch(self._world, working) if only is None else ()
        try:
            for duration_s in applications.evict(self._world, working, only):
                self._network.clock.sleep(duration_s)
        except EvictionRefused as error:
            self._network.clock.sleep(timeout_s)
            self._uncordon(names)
            raise self._fail(str(error)) from None

    @reading
    def read_workloads(self, expected: Sequence[str]) -> Workloads:
        store = self._get_api()
        if self._network.delay_s:
            self._network.clock.sleep(POD_READ_S * len(self._world.applications.replicas))
        found = summarize(
            self._world.applications.build_objects(self._world, store), self._network.clock.now().timestamp()
        )
        cordoned = [name for name, node in store.nodes.items() if node.cordoned_by == "deployment"]
        drained = tuple(name for name in cordoned if self._world.is_ready(store, name))
        return Workloads(
            parse_workloads(found), store.record, drained, self._world.applications.list_budgets(self._world)
        )

    @reading
    def read_workload_record(self) -> Record:
        return self._get_api().record

    @changing
    def write_workload_record(self, record: Record) -> None:
        self._get_api(writes=True).record = dict(record)

    @changing
    def uncordon(self, *names: str) -> None:
        self._uncordon(names)

    def _uncordon(self, names: Sequence[str]) -> None:
        nodes = self._get_api().nodes
        for name in names:
            if name in nodes and nodes[name].cordoned_by == "deployment":
                nodes[name].cordoned_by = ""

    @reading
    def list_unmanaged_pods(self, *names: str) -> list[str]:
        nodes = self._get_api().nodes
        return [pod for name in names for pod in nodes.get(name, FakeNode()).unmanaged_pods]

    @reading
    def list_workloads(self, namespaces: Sequence[str]) -> dict[str, list[Object]]:
        """Returns one DaemonSet for all add-ons. The tests of their pods use a complete cluster instead."""
        store = self._get_api()
        down = sum(not self._world.is_ready(store, name) for name in store.nodes)
        addon = {
            "metadata": {
                "name": "addons",
                "namespace": "kube-system",
                "generation": 1,
                "annotations": {ANNOTATION: ""},
            },
            "spec": {"selector": {}, "template": {}},
            "status": {
                "observedGeneration": 1,
                "desiredNumberScheduled": (down + 1) * (store.addons == self._world.broken_addons),
            },
        }
        states = {name: {"type": "Ready", "status": str(self._world.is_ready(store, name))} for name in store.nodes}
        nodes = [{"metadata": {"name": name}, "status": {"conditions": [state]}} for name, state in states.items()]
        daemon_sets = [addon] if store.addons else []
        return {"nodes": nodes, "daemonsets": daemon_sets, "deployments": [], "pods": [], "persistentvolumeclaims": []}

    @changing
    def evict(self, namespace: str, name: str) -> None:
        for node in self._get_api().nodes.values():
            node.pods = tuple(each for each in node.pods if each != f"{namespace}/{name}")

    @changing
    def delete_pod(self, namespace: str, name: str) -> None:
        self._get_api(writes=True).stranded.pop(name, None)

    @changing
    def revoke_node(self, name: str, time_s: float) -> str:
        moment = time.gmtime(max(time_s, self._network.clock.now().timestamp()))
        entry = self._get_api(writes=True).revoked[name] = time.strftime("%Y-%m-%dT%H:%M:%SZ", moment)
        return entry

    @changing
    def admit_node(self, name: str, fingerprint: str) -> str:
        revoked = self._get_api().revoked
        if name in revoked:
            revoked[name] = f"{revoked[name].split()[0]} {fingerprint}"
        return revoked.get(name, "")

    @changing
    def demote_node(self, name: str) -> None:
        self._get_api().nodes.get(name, FakeNode()).is_master = False

    @changing
    def delete_node(self, name: str) -> None:
        store = self._get_api()
        if name in store.nodes and store.nodes[name].pods and self._world.is_ready(store, name):
            self._network.violations.append(f"{name}: pods were deleted without a drain")
        for replica in self._world.applications.replicas:
            replica.is_given_up |= replica.node == name and not self._world.is_ready(store, name)
        store.nodes.pop(name, None)

    def apply_objects(self, manifests: Sequence[Object], absent: Sequence[str], *, is_dry: bool) -> list[str]:
        """Stores the roles of the nodes, and the tag of the add-ons' image as their version."""
        with self._call("apply_objects", (absent,), changes=not is_dry):
            store = self._get_api(writes=not is_dry)
            workloads = [
                manifest["spec"] for manifest in manifests if manifest["kind"] == "Deployment" and "spec" in manifest
            ]
            version = _find_version(" ".join(spec["template"]["spec"]["containers"][0]["image"] for spec in workloads))
            changes = ["update Deployment/addons"] if store.addons != version else []
            if is_dry:
                return changes
            store.addons = version
            for node in (manifest["metadata"] for manifest in manifests if manifest["kind"] == "Node"):
                if node["name"] not in absent:
                    store.nodes.setdefault(node["name"], FakeNode()).is_master |= MASTER_ROLE in node["labels"]
            return changes

    @changing
    def restore_objects(self) -> None:
        store = self._get_api()
        store.addons = _find_version(self._host.files.get(f"{layout.MANIFESTS}/dns.yaml", "")) or store.addons

    @reading
    def has_object(self, path: str) -> bool:
        store, (folder, _, name) = self._get_api(), path.rpartition("/")
        return name in store.nodes if folder == "/api/v1/nodes" else path in store.objects

    @reading
    def read_cluster_state(self) -> dict[str, Any]:
        """The objects whose names start with `secrets/` are Secrets."""
        if (store := self._world.find_api(self._host)) is None:
            return {"objects": {}, "secrets": None, "problems": ["the apiserver does not respond"]}
        values = [value for name, value in store.objects.items() if name.startswith("secrets/")]
        nodes = [{"metadata": {"name": name}} for name in store.nodes]
        secrets = [base64.b64encode(value.encode()).decode() for value in values]
        return {"objects": {"nodes": nodes}, "secrets": secrets, "problems": []}


def _find_version(text: str) -> str:
    return "".join(re.findall(rf"{ADDONS_IMAGE}:(\S+)", text)[:1])
