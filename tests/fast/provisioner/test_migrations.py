"""Files in the form of earlier releases, as state directories, snapshots and backups contain them."""

import json

import pytest
import yaml

from k8sfromscratch.provisioning.cluster.known_machines import KnownMachine, read_known_machines
from k8sfromscratch.provisioning.model.cluster_file import LAB_FILE, ClusterFile
from k8sfromscratch.provisioning.model.host_data import HostData
from k8sfromscratch.provisioning.model.load import load_settings
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.providers import loader
from k8sfromscratch.provisioning.providers.record import LabRecord

EARLIER = "cluster: shop\npatience: 3\nmasters:\n  - {name: first, address: 192.0.2.1}\n"


def store(tmp_path, text, original):
    (tmp_path / "state").mkdir()
    state_directory = StateDirectory(tmp_path / "state")
    state_directory.applied_file.write_text(text)
    (tmp_path / "state/cluster.yaml.original").symlink_to(original)
    return loader.read_copy(state_directory)


def test_a_state_directory_works_while_the_users_file_has_the_earlier_names(tmp_path):
    (tmp_path / "cluster.yaml").write_text(EARLIER)
    last = loader.read_last_applied(store(tmp_path, EARLIER, tmp_path / "cluster.yaml"))
    machines = loader.parse_file(last)
    assert (machines.name, machines.timeout_factor) == ("shop", 3)


def test_the_file_of_a_backup_or_snapshot_gets_the_present_names(tmp_path):
    (tmp_path / "stored.yaml").write_text(EARLIER)
    restored = yaml.safe_load(ClusterFile.read(tmp_path / "stored.yaml", is_copy=True).build_original())
    assert restored == {"name": "shop", "timeout_factor": 3, "masters": [{"name": "first", "address": "192.0.2.1"}]}


def test_a_stored_path_of_the_labs_file_can_be_relative_to_the_checkout(tmp_path):
    copy = store(tmp_path, "hooks: [{after: node, deploy: deploy.py}]\n", LAB_FILE)
    assert str(ROOT / "deploy.py") in loader.parse_file(copy).model_dump_json()


def test_a_known_machine_keeps_its_timeout_factor(tmp_path):
    (tmp_path / "pki").mkdir()
    stored = {"name": "first", "address": "192.0.2.1", "was_master": True, "access": {"patience": 3}}
    (tmp_path / "pki.machines.json").write_text(json.dumps([stored]))
    data = HostData.model_construct(pki_directory=tmp_path / "pki")
    (machine,) = read_known_machines(data, KnownMachine("first", "192.0.2.1", True), None)
    assert machine.access == {"timeout_factor": 3}


def test_the_record_of_a_lab_opens(tmp_path):
    stored = {"provider": "libvirt", "libvirt": {"uri": "qemu:///system", "network": "n", "pool": "p"}, "left": []}
    (tmp_path / "record.json").write_text(json.dumps(stored))
    assert LabRecord.load(StateDirectory(tmp_path)).libvirt.pool == "p"


def test_an_inventory_learns_the_present_name():
    with pytest.raises(ValueError, match="patience has no effect: do you mean timeout_factor"):
        load_settings({"patience": 3})
    assert load_settings({"cluster": "data of the user's own deploy"}) == load_settings({})
