"""Only masters describe the cluster: a worker's answers change no other node, volume, key or revocation."""

import dataclasses
import json
from collections.abc import Callable
from dataclasses import replace

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.core.lifecycle.keys import MACHINES, REVOCATIONS, Rotation, format_key_set
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.cluster.key_directory import read_key_set
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.installation import ApiState, Installation
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.connections.remote import Remote, Survey
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.machine_list import format_machine_list, read_machine_list
from k8sfromscratch.provisioning.model.decisions.restored_volumes import read_moved_volumes
from k8sfromscratch.provisioning.model.decisions.rollout import APISERVER
from k8sfromscratch.provisioning.model.decisions.topology import Etcd, Member
from k8sfromscratch.provisioning.preflight.observed_cluster import observe_cluster
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.remote import FakeRemote
from tests.support.fake_machines.site import Site
from tests.support.fake_machines.store import FakeNode, build_volume_object
from tests.support.provisioner.on_fakes.fixtures import THREE, back_up, build_restore, install, refuse, require_data
from tests.support.provisioner.on_fakes.volumes import ROWS

REVOKED = {"worker-1": "2099-01-01T00:00:00Z"}


@pytest.fixture
def site(empty: Site) -> Site:
    site = install(empty, ("master-1", "worker-1", "worker-2"))
    site.store.volumes["db"] = "worker-1"
    site["worker-1"].volumes["db"] = ROWS
    return site


@pytest.fixture
def answer(monkeypatch: pytest.MonkeyPatch) -> Callable[..., None]:
    """Returns a function that replaces fields of the state that one machine reports."""
    read = FakeRemote.read_installation
    read_master = FakeRemote.read_master_installation
    survey = FakeRemote.survey
    own_fields = {field.name for field in dataclasses.fields(Installation)}

    def change(name: str, **fields: object) -> None:
        def falsify(remote: FakeRemote, found: Installation) -> Installation:
            own = {field: value for field, value in fields.items() if field in own_fields and remote._name == name}
            return replace(found, **own)

        def read_changed(remote: FakeRemote, **options: bool) -> Installation:
            return falsify(remote, read(remote, **options))

        def survey_changed(remote: FakeRemote, holder: str, modules: list[str], **options: bool) -> Survey:
            found = survey(remote, holder, modules, **options)
            return replace(found, installation=falsify(remote, found.installation))

        def read_changed_master(remote: FakeRemote, **options: bool) -> Installation:
            found = read_master(remote, **options)
            return replace(found, **fields) if remote._name == name else found

        monkeypatch.setattr(FakeRemote, "read_installation", read_changed)
        monkeypatch.setattr(FakeRemote, "survey", survey_changed)
        monkeypatch.setattr(FakeRemote, "read_master_installation", read_changed_master)

    return change


def require_unchanged(site: Site) -> None:
    require_data(site)
    assert site.store.volumes == {"db": "worker-1"} and site["worker-1"].volumes == {"db": ROWS}
    assert "worker-1" not in site.store.revoked
    assert "worker-1" not in read_key_set(site.pki_directory).files.get(REVOCATIONS, "")


@pytest.mark.parametrize("is_listed", [True, False])
def test_a_worker_does_not_answer_for_a_stopped_apiserver(site: Site, answer, is_listed: bool) -> None:
    site["worker-2"].volumes["db"] = b"planted"
    site["master-1"].volumes["db"] = b"other"
    answer("worker-2", api=ApiState(revoked=REVOKED, moves={"db": build_volume_object("db", "master-1")}))
    site["master-1"].stop(APISERVER)
    site.list_machines("master-1", "worker-1", *["worker-2"] * is_listed)
    site.apply(prune=True)
    require_unchanged(site)


def test_a_restore_takes_no_keys_and_no_revocations_from_a_worker(site: Site, answer) -> None:
    file = back_up(site)
    keys = read_key_set(site.pki_directory)
    files = {**keys.files, REVOCATIONS: json.dumps(REVOKED), "admin.key": "planted"}
    site["worker-2"].files[layout.KEYS] = format_key_set(replace(keys, revision=keys.revision + 9, files=files))
    answer("worker-2", api=ApiState(revoked=REVOKED))
    site["master-1"].stop(APISERVER)
    build_restore(site, file)()
    assert "planted" not in read_key_set(site.pki_directory).files.values()
    site.apply()
    require_unchanged(site)


def test_a_check_takes_no_keys_from_a_worker(site: Site) -> None:
    keys = read_key_set(site.pki_directory)
    planted = replace(keys, step=keys.step + 1, rotation=Rotation(("encryption",), "trust"))
    site["worker-2"].files[layout.KEYS] = format_key_set(planted)
    site.run(tasks.check)
    assert "rotation" not in site.notes


@pytest.mark.parametrize("has_api", [True, False])
def test_a_restore_gives_no_volume_to_a_worker_that_reports_its_files(site: Site, has_api: bool) -> None:
    file = back_up(site)
    del site["worker-1"].volumes["db"]
    site["worker-2"].volumes["db"] = b"planted"
    if not has_api:
        site["master-1"].stop(APISERVER)
    refuse(site, naming(Code.VOLUME_CONFLICT, "worker-2", "volume db", "worker-1"), build_restore(site, file))


@pytest.mark.parametrize("is_on", [True, False])
def test_a_restore_without_the_api_knows_that_a_volume_has_moved(site: Site, is_on: bool) -> None:
    file = back_up(site)
    for workers in (["worker-2"], ["worker-1", "worker-2"]):
        site.list_machines("master-1", *workers)
        site.apply(prune=True)
    site["master-1"].stop(APISERVER)
    site["worker-2"].is_on = is_on
    build_restore(site, file)()
    site["worker-2"].is_on = True
    site.apply()
    assert site.store.volumes == {"db": "worker-2"}


def test_a_canceled_move_does_not_return_to_a_worker_that_reports_the_files(site: Site) -> None:
    site.store.moves["db"] = build_volume_object("db", "worker-9")
    site["worker-2"].volumes["db"] = b"planted"
    with pytest.raises(StepFailed, match=naming(Code.VOLUME_MOVE_CANCELED, "db is on worker-1")):
        site.apply(prune=True)
    assert read_moved_volumes(read_key_set(site.pki_directory).files) == {"db": "worker-1"}


def test_a_worker_does_not_list_the_members_of_etcd(site: Site, answer) -> None:
    cluster_id = site["master-1"].data.cluster_id
    answer("worker-2", etcd=Etcd(cluster_id, (Member(7, "worker-2", "192.0.2.102", is_healthy=True),)))
    site["master-1"].stop("etcd.service")
    site.apply(prune=True)
    require_unchanged(site)


def test_a_worker_cannot_pose_as_a_master_that_is_down(three: Site, answer) -> None:
    answer("worker-1", has_etcd_data=True, etcd_data=three["master-3"].data)
    three["master-3"].is_on = False
    three.apply(prune=True, skip_unreachable=True)
    assert len(three.store.members) == 3


@pytest.mark.parametrize("is_from_0_37_1", [False, True])
def test_an_earlier_master_is_an_ordinary_worker(three: Site, answer, is_from_0_37_1: bool) -> None:
    three.change("master-3", is_master=False)
    three.apply(prune=True)
    if is_from_0_37_1:
        entries = read_machine_list(read_key_set(three.pki_directory).files)
        marked = [entry._replace(was_master=entry.name.startswith("master")) for entry in entries]
        (three.pki_directory / MACHINES).write_text(format_machine_list(marked))
        three.apply()
    answer("master-3", api=ApiState(revoked=REVOKED))
    for name in THREE[:2]:
        three[name].stop(APISERVER)
    three.apply(is_dry=True)
    assert not observe_cluster(three.deployment).revoked


@pytest.mark.parametrize("prune", [False, True])
def test_a_worker_does_not_end_a_node_by_reporting_its_name(site: Site, answer, prune: bool) -> None:
    site.store.nodes["own"] = FakeNode(("192.0.2.200",))
    answer("worker-2", node_name="own")
    refuse(site, naming(Code.NODE_CONFLICT, "worker-2", "own"), prune=prune)


def test_a_worker_has_no_call_and_no_field_for_the_cluster() -> None:
    for name in ("read_keys", "read_members", "drain", "revoke_node", "list_volume_objects", "read_workloads"):
        assert hasattr(MasterRemote, name) and not hasattr(Remote, name)
    assert not {"api", "etcd", "etcd_data"} & vars(Installation()).keys()
