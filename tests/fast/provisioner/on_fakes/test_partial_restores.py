"""A claim gets the files of a backup or of a deleted volume, and no step loses its present ones."""

from datetime import UTC, datetime
from functools import partial

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.core.lifecycle.volume_copies import Copy
from k8sfromscratch.provisioning.backups.saved_parts import SavedClaim, SavedPart
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.model.decisions.local_volumes import list_stranded
from tests.support.checks.error_codes import naming
from tests.support.fake_machines import restore_calls
from tests.support.fake_machines.restore_calls import locate_copy
from tests.support.fake_machines.site import NEXT_RELEASE
from tests.support.fake_machines.store import build_volume_object
from tests.support.provisioner.on_fakes.fixtures import refuse
from tests.support.provisioner.on_fakes.volumes import ROWS, site

__all__ = ["site"]

COPY = Copy("volumes-00/db", "snapshot", 0, "master-1", 10)


@pytest.fixture
def restore(site, tmp_path):
    site["master-1"].files[locate_copy(COPY)] = "saved"

    def run(target="default/db", last=COPY, objects=None, is_copy=False, **options):
        volume = build_volume_object("db", "worker-1")
        claims = [SavedClaim(target=target, claim=None, volume=volume, last=last)]
        placement = {"namespaces": [], "persistentvolumes": [volume], "pods": []}
        namespace = {"metadata": {"name": "default"}}
        fields = {"namespace": namespace, "objects": objects, "claims": claims, "problems": [], "placement": placement}
        part = SavedPart(created=datetime.now(UTC), secret="secret", record={}, is_copy=is_copy, **fields)
        (tmp_path / "part").write_text(part.model_dump_json())
        site.run(partial(tasks.restore_part, str(tmp_path / "part"), prefers_deleted=True), **options)

    return run


def is_cordoned(site):
    return any(node.cordoned_by for node in site.store.nodes.values())


def test_a_bound_claim_gets_the_copy_and_keeps_its_files_aside(site, restore):
    restore()
    assert (site["worker-1"].volumes, site["worker-1"].volumes_aside) == ({"db": b"saved"}, (ROWS,))
    assert not is_cordoned(site)


def test_another_name_leaves_the_claim_running(site, restore):
    restore("default/copy", is_copy=True)
    assert sorted(site["worker-1"].volumes.values()) == [ROWS, b"saved"]
    assert not any("drain" in call for call in site.list_calls())


def test_a_copy_never_replaces_another_claim(site, restore):
    refuse(site, naming(Code.INVALID_ARGUMENTS, "default/db exists"), partial(restore, is_copy=True))


def test_the_volume_of_a_lost_machine_goes_to_another_node(site, restore):
    site["worker-1"].is_on = False
    restore()
    assert (site.store.volumes, site.store.moves, site["worker-2"].volumes) == (
        {"db": "worker-2"},
        {},
        {"db": b"saved"},
    )
    assert "apply --prune" in site.notes
    assert not site.store.stranded, "the pod would keep its node if that returns"


@pytest.mark.parametrize("call", ["master-1 set_volume_aside", "master-1 delete_pod"])
def test_the_pod_follows_if_its_machine_returns_after_an_interrupted_restore(site, restore, call):
    site["worker-1"].is_on = False
    with pytest.raises(ProvisioningError):
        restore(failing=(call,))
    assert site.store.stranded == {"db": "worker-1"}
    site["worker-1"].is_on = True
    site.apply()
    assert (site.store.volumes, site["worker-2"].volumes) == ({"db": "worker-2"}, {"db": b"saved"})
    assert not site.store.stranded


@pytest.mark.parametrize(
    ("kind", "seconds", "is_deleted"),
    [("StatefulSet", None, True), ("ReplicaSet", 300, True), ("ReplicaSet", None, False), ("", 300, False)],
)
def test_a_pod_of_a_lost_machine_stays_if_it_would_run_twice_or_never_again(kind, seconds, is_deleted):
    toleration = {"key": "node.kubernetes.io/unreachable", "operator": "Exists", "tolerationSeconds": seconds}
    metadata = {"ownerReferences": [{"kind": kind, "controller": True}] if kind else []}
    pod = {"metadata": metadata, "spec": {"nodeName": "worker-1", "tolerations": [toleration]}}
    assert (list_stranded([pod], "worker-1"), list_stranded([pod], "worker-2")) == ([pod] * is_deleted, [])


def test_a_deleted_volume_returns_with_its_last_writes_before_the_objects(site, restore):
    del site.store.volumes["db"]
    site["worker-1"].deleted_volumes["db"] = site["worker-1"].volumes.pop("db")
    restore(objects=[{"metadata": {"name": "web"}}])
    assert [*site["worker-1"].volumes.values()] == [ROWS]
    assert site.list_calls()[-1] == "master-1 create_missing_objects"


def test_a_backup_without_the_files_changes_nothing(site, restore):
    refuse(site, naming(Code.BACKUP_INCOMPLETE, "default/db", "--at"), partial(restore, last=None))
    del site["master-1"].files[locate_copy(COPY)]
    refuse(site, naming(Code.BACKUP_NOT_FOUND, "default/db", "master-1"), restore)


@pytest.mark.parametrize("call", ["worker-1 fetch_volume", "master-1 drain", "worker-1 use_uploaded_volume"])
def test_a_failed_step_keeps_the_files_and_the_command_can_be_repeated(site, restore, call):
    with pytest.raises(ProvisioningError):
        restore(failing=(call,))
    assert site["worker-1"].volumes == {"db": ROWS}
    assert not is_cordoned(site)
    restore()
    assert site["worker-1"].volumes == {"db": b"saved"}


def test_a_deleted_volume_replaces_a_new_one_on_another_node(site):
    site["worker-2"].deleted_volumes["db"] = b"deleted"
    site.run(partial(tasks.recover_volume, "db"))
    assert (site.store.volumes, site["worker-2"].volumes) == ({"db": "worker-2"}, {"db": b"deleted"})
    assert (site["worker-1"].volumes, site["worker-1"].volumes_aside) == ({}, (ROWS,))
    assert not is_cordoned(site)


def test_a_deleted_volume_never_replaces_that_of_another_claim(site):
    site["worker-2"].deleted_volumes["old"] = b"deleted"
    recover = partial(site.run, partial(tasks.recover_volume, "old", "default/db"))
    refuse(site, naming(Code.INVALID_ARGUMENTS, "default/db exists"), recover)


def test_only_a_deleted_volume_can_be_erased(site):
    refuse(site, naming(Code.VOLUME_NOT_FOUND, "db"), partial(site.run, partial(tasks.erase_volume, "db")))
    site["worker-2"].deleted_volumes["old"] = b"deleted"
    site.run(partial(tasks.erase_volume, "default/old"))
    assert (site["worker-2"].deleted_volumes, site["worker-1"].volumes) == ({}, {"db": ROWS})


def test_no_rollback_strands_a_volume(site):
    site.release = NEXT_RELEASE
    site.apply()
    site["worker-1"].stranded_volumes = ("db",)
    refuse(site, naming(Code.VOLUME_AT_RISK, "db on worker-1"), partial(site.run, tasks.rollback))


def leave_with_a_copy(site):
    site["worker-2"].files[locate_copy(COPY)] = site["master-1"].files.pop(locate_copy(COPY))
    site.list_machines("master-1", "worker-1")


def test_a_copy_outlasts_the_machine_that_has_stored_it(site, restore):
    leave_with_a_copy(site)
    site.apply(prune=True)
    assert "The backups of volumes that worker-2 has stored are now on master-1" in site.notes
    site["worker-2"].is_on = False
    restore()
    assert site["worker-1"].volumes == {"db": b"saved"}


def test_a_machine_whose_copies_cannot_move_needs_consent(site, restore, monkeypatch):
    leave_with_a_copy(site)
    monkeypatch.setattr(restore_calls, "select_holder", lambda *_: None)
    with pytest.raises(ProvisioningError, match=naming(Code.VOLUME_AT_RISK, "worker-2 stays")):
        site.apply(prune=True)
    assert "worker-2" in site.store.nodes and not is_cordoned(site)
    site.apply(prune=True, discard_volumes=True)
    assert "worker-2" not in site.store.nodes
