"""What procedures rely on in `Remote`. The same tests run against fake machines and against those of the lab.

A subclass of `RemoteContract` provides the fixture `machines`, a healthy cluster. The tests leave it as it was.
"""

from dataclasses import dataclass
from pathlib import Path

import pytest

from k8sfromscratch import DATA_FORMAT, __version__
from k8sfromscratch.components.etcd.engine.snapshot import read_revision
from k8sfromscratch.core.lifecycle.keys import MACHINES, list_encryption_keys
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.check.decisions.pod_tests import Setting, judge_pod_test
from k8sfromscratch.provisioning.connections.installation import Installed
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.connections.remote import Check, Remote
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.observations import PodTestPlan
from k8sfromscratch.provisioning.model.decisions.rollout import APISERVER, ETCD, KUBELET
from k8sfromscratch.provisioning.model.decisions.workloads import Readiness
from k8sfromscratch.provisioning.model.fingerprints import fingerprint_certificates

UNKNOWN = "no-such-name"
CLOSED_PORT = 9
CREDENTIALS = f"{layout.PKI}/etcd/ca.crt {layout.PKI}/etcd/peer.crt {layout.PKI}/etcd/peer.key"
WORKING = Check(KUBELET, "http http://127.0.0.1:10248/healthz")
BROKEN = Check(f"{UNKNOWN}.service", f"http http://127.0.0.1:{CLOSED_PORT}/healthz", 0)


@dataclass(frozen=True)
class Machines:
    master: MasterRemote
    master_name: str
    master_address: str
    worker: Remote
    worker_name: str


class RemoteContract:
    def test_a_master_shows_its_member_and_the_nodes(self, machines: Machines) -> None:
        found = machines.master.read_master_installation()
        assert (found.uid, found.node_name) == (0, machines.master_name) and machines.master_address in found.addresses
        assert found.has_control_plane and found.has_etcd_data and found.is_etcd_started and found.is_serving
        assert found.has_joined and found.has_python and found.is_remembered
        assert not found.is_restore_unfinished and not found.has_external_etcd
        assert found.units >= {"etcd", "kube-apiserver", "kubelet"} and "https://127.0.0.1:2379" in found.etcd_servers
        assert found.settings.keys() == {
            "cni",
            "kube_proxy",
            "pod_cidr",
            "service_cidr",
            "dns_address",
            "cluster_domain",
        }
        assert found.etcd and found.etcd.cluster_id == found.etcd_data.cluster_id
        (own,) = (each for each in found.etcd.members if each.id == found.etcd_data.member_id)
        assert (own.name, own.address) == (machines.master_name, machines.master_address)
        assert own.is_healthy and not own.is_learner and sum(each.is_leader for each in found.etcd.members) == 1
        assert found.api is not None
        nodes = {each.name: (each.is_master, each.is_drained) for each in found.api.nodes}
        assert (nodes[machines.master_name], nodes[machines.worker_name]) == ((True, False), (False, False))

    def test_a_worker_has_only_the_clusters_authority(self, machines: Machines) -> None:
        found, keys = machines.worker.read_installation(with_release=False), machines.master.read_keys()
        assert keys and found.keys == {"ca.crt": fingerprint_certificates(keys.files["ca.crt"])}
        assert (found.has_control_plane, found.release) == (False, Installed())
        assert machines.worker.read_text(layout.KEYS) == ""
        assert machines.worker.read_text(f"{layout.PKI}/ca.crt") == keys.files["ca.crt"].removesuffix("\n")

    def test_a_deployment_leaves_a_committed_release_and_no_lock(self, machines: Machines) -> None:
        found = machines.master.read_release()
        assert found.current and (found.current.version, found.current.data_format) == (__version__, DATA_FORMAT)
        assert found.is_in_use and found.has_checkpoint and found.unfinished is None and found.next is None
        assert {ETCD, APISERVER, KUBELET, "renew-certificates.service"} <= {*found.units}
        assert machines.master.is_root() and machines.master.lock("") is None

    def test_the_steps_of_a_release_change_nothing_without_a_journal(self, machines: Machines) -> None:
        before = machines.worker.read_release()
        machines.worker.checkpoint()
        assert machines.worker.undo() == [] and machines.worker.read_release() == before

    def test_a_switch_is_unfinished_until_its_commit(self, machines: Machines) -> None:
        before = machines.worker.read_release()
        try:
            machines.worker.switch({}, [], [], has_code=False, is_drained=False)
            found = machines.worker.read_release()
            assert (found.unfinished, found.is_committed, found.earlier) == ((), False, None)
            assert machines.worker.undo() == [] and machines.worker.read_release().unfinished == ()
        finally:
            machines.worker.commit()
        found = machines.worker.read_release()
        assert (found.unfinished, found.is_committed, found.earlier) == (None, True, before.earlier)

    def test_missing_files_are_empty(self, machines: Machines, tmp_path: Path) -> None:
        assert machines.worker.read_text(f"/{UNKNOWN}") == "" and machines.worker.list_files(f"/{UNKNOWN}") == {}
        with (tmp_path / "copy").open("wb") as output:
            machines.worker.download(f"{layout.PKI}/ca.crt", output)
            with pytest.raises(StepFailed, match="No such file"):
                machines.worker.download(f"/{UNKNOWN}", output)
        assert machines.worker.list_files(layout.PKI)["ca.crt"] == (tmp_path / "copy").stat().st_size > 0

    def test_written_keys_are_read_again(self, machines: Machines) -> None:
        keys = machines.master.read_keys()
        assert keys is not None
        machines.master.write_keys(keys)
        assert machines.master.read_keys() == keys

    def test_checks_show_what_is_healthy(self, machines: Machines) -> None:
        member = Check(ETCD, f"http https://{machines.master_address}:2379/health {CREDENTIALS}")
        node = Check(KUBELET, f"node {machines.master_name}")
        assert machines.master.test_health([WORKING, BROKEN, member, node]) == [True, False, True, True]
        with pytest.raises(StepFailed, match=rf"{UNKNOWN}.service is not healthy after 0 s .*; end of its log:"):
            machines.master.wait_until_healthy([BROKEN])

    def test_only_open_ports_are_listed(self, machines: Machines) -> None:
        found = machines.worker.probe_ports([machines.master_address], [CLOSED_PORT, layout.API_PORT], 5)
        assert found == [(machines.master_address, layout.API_PORT, "open")]

    def test_unknown_services_are_skipped_but_do_not_restart(self, machines: Machines) -> None:
        machines.worker.stop_services([UNKNOWN])
        machines.worker.remove_services([UNKNOWN], stopped=[UNKNOWN])
        assert not machines.worker.has_failed(UNKNOWN)
        with pytest.raises(StepFailed, match="not found"):
            machines.worker.restart_service(UNKNOWN)

    def test_finished_changes_of_members_can_be_repeated(self, machines: Machines) -> None:
        before = machines.master.read_members()
        assert before is not None
        machines.master.promote_member(before.members[0].id)
        machines.master.remove_member(max(each.id for each in before.members) ^ 0xFFFF)
        machines.master.wait_for_member()
        after = machines.master.read_members()
        assert after and [(each.id, each.is_learner) for each in after.members] == [
            (each.id, False) for each in before.members
        ]

    def test_a_snapshot_comes_with_its_encryption_key(self, machines: Machines, tmp_path: Path) -> None:
        member, keys = machines.master.select_store_member(), machines.master.read_keys()
        with (tmp_path / "snapshot").open("wb") as output:
            encryption = machines.master.download_snapshot(member.endpoint, output)
        assert member.has_quorum and read_revision(tmp_path / "snapshot") >= member.revision > 1
        assert keys and list_encryption_keys(keys.files)[0][1] in encryption
        content = machines.master.read_store_content()
        assert content["objects"] > 0 and keys.files["ca.crt"].strip() in content["authority"]

    def test_an_unfinished_restore_is_visible(self, machines: Machines) -> None:
        try:
            machines.master.block_deployments()
            assert machines.master.read_installation(with_release=False).is_restore_unfinished
        finally:
            machines.master.allow_deployments()
        with pytest.raises(StepFailed, match="No such file"):
            machines.master.allow_deployments()

    def test_a_working_disk_passes_its_test(self, machines: Machines) -> None:
        machines.worker.require_writable()
        assert "disk-test" not in machines.worker.list_files(layout.STATE)

    def test_steps_for_a_deleted_node_can_be_repeated(self, machines: Machines) -> None:
        master = machines.master
        master.drain([UNKNOWN], 5)
        master.uncordon(UNKNOWN)
        master.demote_node(UNKNOWN)
        master.delete_node(UNKNOWN)
        assert master.list_unmanaged_pods(UNKNOWN) == [] and master.admit_node(UNKNOWN, "0123") == ""
        assert [master.has_object(f"/api/v1/nodes/{name}") for name in (UNKNOWN, machines.worker_name)] == [False, True]

    def test_workloads_come_with_the_nodes(self, machines: Machines) -> None:
        found = machines.master.list_workloads(["kube-system"])
        assert found.keys() == {"nodes", "deployments", "daemonsets", "pods", "persistentvolumeclaims"}
        assert machines.worker_name in [each["metadata"]["name"] for each in found["nodes"]]

    def test_an_examination_shows_the_failed_checks_and_closed_ports(self, machines: Machines) -> None:
        checks = {"working": WORKING[:2], "broken": BROKEN[:2]}
        ports = [(machines.master_address, port) for port in (CLOSED_PORT, layout.API_PORT)]
        found = machines.master.examine(checks, ports, {})
        assert found and list(found.problems) == ["broken"] and found.closed_ports == [(*ports[0], "refused")]
        assert (found.services[KUBELET].state, found.services[BROKEN.unit].state) == ("running", "missing")
        assert found.certificates[layout.KUBELET_KUBECONFIG][1] > found.clock_s[-1] and not found.unfinished
        assert found.etcd and found.etcd.used_bytes and not found.etcd.is_full and found.has_etcd_data
        assert layout.API_PORT in found.listening_ports and CLOSED_PORT not in found.listening_ports
        assert found.keys and found.keys.files.keys() == {MACHINES} and not found.changed_files

    def test_healthy_addons_equal_their_manifests(self, machines: Machines) -> None:
        found = machines.master.read_cluster_objects(["kube-system"])
        assert not any(found[name] for name in ("missing", "edited", "drained", "moving", "unavailable")), found[
            "edited"
        ]
        assert isinstance(found["heavy_writers"], list)

    def test_pods_reach_each_other(self, machines: Machines) -> None:
        found = machines.master.test_pods(PodTestPlan([machines.master_name, machines.worker_name], ["dns"]))
        assert found.pods[machines.worker_name]["received"] == {machines.master_name: ["small", "full"]}
        assert judge_pod_test(found, Setting()) == []

    def test_a_unit_without_a_log_has_no_error(self, machines: Machines) -> None:
        assert machines.master.read_clues([BROKEN.unit]).errors == {}

    def test_an_etcd_that_is_not_full_can_be_repaired(self, machines: Machines) -> None:
        for step in (
            *[machines.master.compact_store] * 2,
            machines.master.defragment_member,
            machines.master.clear_space_alarm,
        ):
            step()
        assert (etcd := machines.master.read_members()) and not etcd.is_full

    def test_the_record_of_the_workloads_is_read_again(self, machines: Machines) -> None:
        record = {f"apps/v1 Deployment default/{UNKNOWN}": Readiness(2, 1)}
        try:
            machines.master.write_workload_record(record)
            found = machines.master.read_workloads([*record])
            assert found.record == machines.master.read_workload_record() == record
            assert found.by_key.keys().isdisjoint(record) and not found.drained
            api = machines.master.read_master_installation().api
            assert api and api.has_disrupted_workloads
        finally:
            machines.master.write_workload_record({})
        assert machines.master.read_workload_record() == {}

    def test_the_objects_for_a_placement_include_the_nodes(self, machines: Machines) -> None:
        found = machines.master.list_placement_objects()
        assert found.keys() == {"nodes", "namespaces", "persistentvolumes", "pods"}
        assert machines.worker_name in [node["metadata"]["name"] for node in found["nodes"]]
        storage = machines.worker.measure_volumes([])
        assert 0 < storage.free_bytes <= storage.total_bytes

    def test_a_missing_volume_cannot_be_copied(self, machines: Machines, tmp_path: Path) -> None:
        worker = machines.worker
        assert worker.measure_volumes([UNKNOWN]).sizes_bytes == {} and not worker.is_volume_used(UNKNOWN)
        assert worker.list_volumes([UNKNOWN]) == set() and not worker.has_uploaded_volume(UNKNOWN)
        with (tmp_path / "copy").open("wb") as output, pytest.raises(StepFailed, match="No such file"):
            worker.download_volume(UNKNOWN, output)
        with pytest.raises(StepFailed, match="No such file"):
            worker.use_uploaded_volume(UNKNOWN, "aside")
