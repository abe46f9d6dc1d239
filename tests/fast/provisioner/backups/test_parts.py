"""A namespace of a backup returns in a running cluster."""

import pytest

from k8sfromscratch.provisioning.backups.decisions.parts import build_claim, build_volume, select_objects
from k8sfromscratch.provisioning.backups.opening import open_backup
from k8sfromscratch.provisioning.backups.saved_parts import read_part

OWNED = [{"apiVersion": "v1", "kind": "Owner", "name": "o", "uid": "1", "controller": True}]


def build(kind, name="a", owners=(), **fields):
    metadata = {"name": name, "namespace": "shop", "uid": "u", "resourceVersion": "1", "finalizers": ["f"]}
    return {"kind": kind, "metadata": metadata | ({"ownerReferences": owners} if owners else {}), **fields}


@pytest.mark.parametrize(
    "left_out",
    [
        build("Pod", owners=OWNED),
        build("ReplicaSet", owners=OWNED),
        build("Pod", status={"phase": "Succeeded"}),
        build("Job", status={"conditions": [{"type": "Complete", "status": "True"}]}),
        build("Event"),
        build("ConfigMap", "kube-root-ca.crt"),
    ],
)
def test_derived_and_finished_objects_are_left_out(left_out):
    assert select_objects([left_out], "shop") == []


def test_the_secret_of_an_operator_returns_before_its_owner():
    found = select_objects([build("Database", status={"ready": True}), build("Secret", owners=OWNED)], "copy")
    assert found == [
        {"kind": "Secret", "metadata": {"name": "a", "namespace": "copy", "ownerReferences": OWNED}},
        {"kind": "Database", "metadata": {"name": "a", "namespace": "copy"}},
    ]


@pytest.mark.parametrize("kind", ["CronJob", "Job"])
def test_the_jobs_of_a_copy_are_suspended(kind):
    saved = build(kind, spec={"suspend": False, "template": {"metadata": {}}})
    assert [select_objects([saved], name)[0]["spec"]["suspend"] for name in ("shop", "copy")] == [False, True]


def test_only_endpoints_that_a_user_has_written_return():
    services = [build("Service", "auto", spec={"selector": {"a": "b"}}), build("Service", "manual", spec={})]
    found = select_objects([*services, build("Endpoints", "auto"), build("Endpoints", "manual")], "shop")
    assert [each["metadata"]["name"] for each in found if each["kind"] == "Endpoints"] == ["manual"]


def test_a_copy_gives_its_rights_to_its_own_accounts():
    subjects = [{"name": "a", "namespace": "shop"}, {"name": "b", "namespace": "ci"}]
    (binding,) = select_objects([build("RoleBinding", subjects=subjects)], "copy")
    assert [subject["namespace"] for subject in binding["subjects"]] == ["copy", "ci"]


def test_a_volume_satisfies_the_claim_that_waits():
    spec = {"accessModes": ["ReadWriteOnce"], "storageClassName": "a", "persistentVolumeReclaimPolicy": "Delete"}
    waiting = build("PersistentVolumeClaim", spec=spec | {"resources": {"requests": {"storage": "5Gi"}}})
    volume = build_volume("v", "n", "shop/db", {"spec": spec | {"capacity": {"storage": "1Gi"}}}, waiting)
    assert volume["spec"]["capacity"] == {"storage": "5Gi"}
    assert "uid" not in volume["spec"]["claimRef"]
    assert build_claim("shop/db", volume)["spec"]["volumeName"] == "v"


def test_a_real_backup_provides_its_decrypted_secrets(source):
    with open_backup(source.backup, str(source.identity)) as backup:
        part = read_part(backup, "default", "copy")
    (secret,) = [each for each in part.objects if each["kind"] == "Secret"]
    assert secret["data"]
    assert secret["metadata"]["namespace"] == "copy"


@pytest.mark.parametrize("name", ["missing", "default/missing"])
def test_a_backup_without_the_part_is_passed_over(source, name):
    with open_backup(source.backup, str(source.identity)) as backup:
        assert read_part(backup, name, name) is None
