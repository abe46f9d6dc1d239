"""Rotations of the cluster's keys, and control hosts that take them over or have outdated ones."""

import shutil
from dataclasses import replace
from functools import partial

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.components.pki.config import Expectation
from k8sfromscratch.core.lifecycle.keys import (
    EXPOSED,
    REVOCATIONS,
    KeySet,
    format_key_set,
    has_other_keys,
    parse_key_set,
)
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.backups.opening import open_backup
from k8sfromscratch.provisioning.cluster.key_directory import read_key_set
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.keys.rotation import REREAD_S
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.fast_keys import read_tree, write_tree
from tests.support.fake_machines.site import Site
from tests.support.fake_machines.store import FakeNode
from tests.support.provisioner.on_fakes.fixtures import (
    ONE,
    THREE,
    back_up,
    both_shapes,
    refuse,
    require_data,
    rotate,
    rotate_completely,
    write_identity,
)

STAGES = ["trust", "switch", "retire"]


def get_stage(site: Site) -> str | None:
    rotation = read_key_set(site.pki_directory).rotation
    return rotation and rotation.stage


# Rotations


def test_a_rotation_replaces_all_keys_and_keeps_the_secrets_readable(site: Site) -> None:
    before = read_key_set(site.pki_directory).files
    assert rotate_completely(site) == STAGES
    after = read_key_set(site.pki_directory).files
    for name in ("ca.key", "etcd/ca.key", "sa.key", "encryption.secret", "kubelet-worker-1.key"):
        assert after[name] != before[name] and before[name] in after.values()
    assert site.store.secret_key == after["encryption.secret"].strip()
    require_data(site)


def test_all_masters_store_a_stage_before_this_host(three: Site) -> None:
    with pytest.raises(StepFailed, match="write_keys has failed"):
        rotate(three, "encryption", failing=("master-3 write_keys",))
    assert get_stage(three) is None and parse_key_set(three["master-2"].files[layout.KEYS]).rotation


def test_a_stage_ends_only_when_the_cluster_has_followed(site: Site) -> None:
    rotate(site)
    site.world.rotation_obstacles = tuple(f"the pod web-{number} lacks the new CA" for number in range(22))
    with pytest.raises(StepFailed, match=naming(Code.ROTATION_BLOCKED, "web-19", "and 2 more")):
        rotate(site)
    assert get_stage(site) == parse_key_set(site["master-1"].files[layout.KEYS]).rotation.stage == "trust"
    expected = next(call.arguments[0] for call in site.network.calls if "obstacles" in call.method)
    assert isinstance(expected, Expectation) and expected.within_s == 180


def test_only_kubelets_with_old_tokens_restart_and_pods_get_time_to_read_theirs(site: Site) -> None:
    rotate(site, "service-account")
    rotate(site)
    site["worker-1"].has_stale_tokens, times_s = True, []
    calls = ("worker-1 list_rotation_obstacles", "master-1 write_keys")
    rotate(site, after=dict.fromkeys(calls, lambda: times_s.append(site.network.clock.monotonic())))
    assert site.list_calls("restart_service") == ["worker-1 restart_service"] and get_stage(site) == "retire"
    assert times_s[-1] - times_s[-2] >= REREAD_S


def test_a_pod_that_keeps_its_old_token_stops_the_rotation(site: Site) -> None:
    rotate(site, "service-account")
    rotate(site)
    site["worker-1"].has_stale_tokens = True
    with pytest.raises(StepFailed, match=naming(Code.ROTATION_BLOCKED, "worker-1", "old token")):
        rotate(site, after={"worker-1 restart_service": lambda: setattr(site["worker-1"], "has_stale_tokens", True)})
    assert get_stage(site) == "switch"


def test_a_rotation_needs_all_machines_and_nodes(site: Site) -> None:
    refuse(site, naming(Code.ROTATION_BLOCKED, "worker-1"), partial(rotate, site), without=["worker-1"])
    with pytest.raises(StepFailed, match=naming(Code.ROTATION_BLOCKED, "worker-1")):
        rotate(site, failing=("worker-1 test_health", "worker-1 wait_until_healthy"))
    site.store.nodes["by-hand"] = FakeNode()
    with pytest.raises(StepFailed, match=naming(Code.ROTATION_BLOCKED, "by-hand")):
        rotate(site)
    assert get_stage(site) is None


def test_a_rotation_needs_keys_and_known_parts(site: Site) -> None:
    refuse(site, naming(Code.INVALID_ARGUMENTS, "passwords"), partial(rotate, site, "passwords"))
    shutil.rmtree(site.pki_directory)
    refuse(site, naming(Code.KEYS_MISSING), partial(rotate, site))


@pytest.mark.parametrize("is_reinstalled", [False, True])
def test_a_rotation_is_repeated_if_a_master_leaves_with_the_new_keys(three: Site, is_reinstalled: bool) -> None:
    rotate(three, "encryption")
    if is_reinstalled:
        three.reinstall("master-3")
    else:
        three.list_machines("master-1", "master-2", "worker-1")
    three.apply(prune=True)
    assert EXPOSED in parse_key_set(three["master-2"].files[layout.KEYS]).files
    require_data(three)


def test_a_worker_that_leaves_with_new_keys_repeats_the_rotation(site: Site) -> None:
    rotate(site)
    rotate(site)
    site.list_machines("master-1")
    site.apply(prune=True)
    assert rotate_completely(site) == ["retire", *STAGES]


def test_a_worker_that_leaves_before_it_has_new_keys_repeats_nothing(site: Site) -> None:
    rotate(site, "encryption")
    site.list_machines("master-1")
    site.apply(prune=True)
    assert EXPOSED not in read_key_set(site.pki_directory).files


def test_damaged_revocations_are_not_overwritten(site: Site) -> None:
    (site.pki_directory / REVOCATIONS).write_text("{")
    site.store.revoked["stolen"] = "2020-01-01T00:00:00Z"
    with pytest.raises(StepFailed, match=naming(Code.KEYS_DAMAGED)):
        site.apply()
    assert (site.pki_directory / REVOCATIONS).read_text() == "{"


# Other control hosts


def outdate_control_host(site: Site) -> KeySet:
    """Returns the keys that only the masters have."""
    outdated = read_tree(site.directory)
    rotate(site, "encryption")
    newest = read_key_set(site.pki_directory)
    write_tree(site.directory, outdated, read_tree(site.directory))
    return newest


@pytest.mark.parametrize("without", [[], ["master-1"]])
def test_a_deployment_takes_newer_keys_also_from_an_excluded_master(site: Site, without: list[str]) -> None:
    newest = outdate_control_host(site)
    site.apply(without=without)
    assert read_key_set(site.pki_directory).rotation == newest.rotation


def test_a_backup_has_the_newer_keys_of_the_master(site: Site) -> None:
    newest, file = outdate_control_host(site), back_up(site)
    with open_backup(file, write_identity(file.parent)) as backup:
        assert backup.keys == newest


def test_a_take_over_replaces_outdated_keys(site: Site) -> None:
    newest = outdate_control_host(site)
    take_over(site)
    assert read_key_set(site.pki_directory).rotation == newest.rotation


def test_an_outdated_control_host_takes_the_masters_keys(site: Site) -> None:
    rotate(site, "encryption")
    outdated = read_tree(site.directory)
    rotate_completely(site)
    keys = read_key_set(site.pki_directory)
    write_tree(site.directory, outdated, read_tree(site.directory))
    rotate(site)
    assert read_key_set(site.pki_directory) == keys, "it begins no second rotation"
    require_data(site)


def take_over(site: Site, *arguments: str, **options) -> None:
    site.run(lambda: tasks.take_over(*arguments), **options)


@both_shapes
def test_a_new_control_host_takes_the_cluster_over(site: Site) -> None:
    keys = read_key_set(site.pki_directory)
    write_tree(site.directory, {}, read_tree(site.directory))
    take_over(site)
    assert {call.split()[1] for call in site.list_calls()} == {"write_keys"}, "the masters record its name"
    assert not has_other_keys(read_key_set(site.pki_directory), keys)
    assert "client-key-data" in (site.directory / "admin.kubeconfig").read_text() and "kubectl" in site.notes
    site.apply()
    require_data(site)


def test_a_take_over_keeps_newer_keys_of_this_host(site: Site) -> None:
    copy = site["master-1"].files[layout.KEYS]
    rotate(site, "encryption")
    site["master-1"].files[layout.KEYS] = copy
    take_over(site)
    assert get_stage(site) == "trust"


def edit_copy(site: Site, name: str, **fields) -> None:
    site[name].files[layout.KEYS] = format_key_set(replace(parse_key_set(site[name].files[layout.KEYS]), **fields))


def test_a_take_over_mixes_no_clusters(three: Site) -> None:
    edit_copy(three, "master-2", cluster="another")
    refuse(three, naming(Code.OTHER_CLUSTER, "list of masters"), partial(take_over, three))
    refuse(
        three,
        naming(Code.OTHER_CLUSTER, str(three.pki_directory)),
        partial(take_over, three),
        without=["master-1", "master-3"],
    )
    three["master-1"].files[f"{layout.PKI}/ca.crt"] = (three.pki_directory / "etcd/ca.crt").read_text()
    refuse(three, naming(Code.KEYS_DIFFER, "master-1"), partial(take_over, three), without=THREE[1:])


def test_a_backup_gives_the_keys_only_if_the_masters_have_no_others(site: Site) -> None:
    file, keys = back_up(site), read_key_set(site.pki_directory)
    from_backup = partial(take_over, site, str(file), write_identity(file.parent))
    write_tree(site.directory, {}, read_tree(site.directory))
    edit_copy(site, "master-1", files={**keys.files, "sa.key": "rotated"})
    refuse(site, naming(Code.KEYS_DIFFER, "(sa.key)"), from_backup)
    del site[ONE[0]].files[layout.KEYS]
    refuse(site, naming(Code.KEYS_MISSING), partial(take_over, site))
    from_backup()
    assert not has_other_keys(read_key_set(site.pki_directory), keys)
