"""The volumes of a pod are copied together, and once in each run."""

from k8sfromscratch.api.objects import key_of
from k8sfromscratch.components.backup.decisions.groups import find_command, group_volumes, is_done, select_volumes
from k8sfromscratch.core.lifecycle.volume_copies import BEFORE_BACKUP, LAST_COPY, RESTORE_FROM, SKIP_BACKUP, Copy


def build_volume(name, **annotations):
    return {
        "metadata": {"name": name, "annotations": {"k8sfromscratch.io/node": "n", **annotations}},
        "spec": {"claimRef": {"namespace": "shop", "name": name}},
        "status": {"phase": "Bound"},
    }


def build_pod(name, *claims):
    volumes = [{"name": claim, "persistentVolumeClaim": {"claimName": claim}} for claim in claims]
    spec = {"nodeName": "n", "volumes": volumes, "containers": [{"name": "main"}]}
    return {"metadata": {"namespace": "shop", "name": name}, "spec": spec}


def test_pods_that_share_a_volume_join_their_groups():
    pods = [build_pod("1", "a", "b"), build_pod("2", "c", "d"), build_pod("3", "b", "c", "foreign")]
    found = group_volumes([*map(build_volume, "abcde")], pods)
    assert [("".join(map(key_of, group.volumes)), len(group.pods)) for group in found] == [("abcd", 3), ("e", 0)]


def test_skipped_and_ephemeral_claims_and_waiting_restores_are_left_out():
    metadata = {
        "a": {},
        "b": {"annotations": {SKIP_BACKUP: "true"}},
        "c": {"ownerReferences": [{"kind": "Pod", "controller": True}]},
        "d": {},
    }
    claims = [{"metadata": fields, "spec": {"volumeName": name}} for name, fields in metadata.items()]
    volumes = [*map(build_volume, "abc"), build_volume("d", **{RESTORE_FROM: "{}"})]
    assert [*map(key_of, select_volumes(volumes, claims))] == ["a"]


def test_only_the_copy_of_another_master_in_this_run_is_reused():
    (group,) = group_volumes([build_volume("a", **{LAST_COPY: Copy("f/a", "s", 1000, "w", 1, "m1").format()})], [])
    assert [is_done(group, *run) for run in (("m2", 1001), ("m1", 1001), ("m2", 4600))] == [True, False, False]


def test_the_command_runs_only_in_a_running_container():
    pod = build_pod("db")
    pod["metadata"]["annotations"] = {BEFORE_BACKUP: "sync"}
    assert find_command(pod) is None
    pod["status"] = {"containerStatuses": [{"name": "main", "containerID": "containerd://1", "state": {"running": {}}}]}
    assert find_command(pod) == ("1", "sync")
