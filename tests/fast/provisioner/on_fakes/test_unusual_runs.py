"""Commands that meet stopped services, earlier failures or another administrator, and what they report."""

import json
import os
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from unittest.mock import Mock

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.core.lifecycle.keys import format_key_set, parse_key_set
from k8sfromscratch.machine_tool.layout import KEYS
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import APISERVER, ETCD, KUBELET
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.site import RELEASE, Site
from tests.support.fake_machines.world import BALANCER
from tests.support.provisioner.on_fakes.fixtures import ONE, RECIPIENT, THREE, back_up, refuse, require_data
from tests.support.provisioner.on_fakes.members import move, rename
from tests.support.provisioner.on_fakes.unusual_runs import list_planned


def advance_masters_keys(site: Site) -> None:
    keys = parse_key_set(site["master-1"].files[KEYS])
    site["master-1"].files[KEYS] = format_key_set(replace(keys, revision=1000, files={**keys.files, "new.key": "new"}))


def test_a_plan_names_newer_keys_without_storing_them(site: Site) -> None:
    advance_masters_keys(site)
    before = site.save()
    site.apply(is_dry=True)
    assert ("update", str(site.pki_directory)) in list_planned(site, "master-1") and site.save() == before


@pytest.mark.parametrize("change", [advance_masters_keys, lambda site: site["master-1"].files.pop(KEYS, None)])
def test_an_excluded_master_whose_keys_change_gets_no_copy(site: Site, change: Callable[[Site], object]) -> None:
    site.list_machines(*ONE, "worker-2")
    site.apply(without=ONE, after={"worker-2 role base": lambda: change(site)})
    assert site.list_calls("write_keys") == []


def test_reboots_stop_if_another_deployment_locks_a_rebooted_machine(site: Site) -> None:
    locks = {f"{name} reconnect": partial(setattr, site[name], "lock", ("42", "ann@laptop")) for name in ONE}
    with pytest.raises(StepFailed, match=naming(Code.LOCKED, "ann@laptop")):
        site.run(tasks.reboot, after=locks)
    assert len(site.list_calls("reboot")) == 1


@pytest.mark.parametrize("has_name", [True, False])
def test_the_lock_names_its_user(site: Site, monkeypatch: pytest.MonkeyPatch, has_name: bool) -> None:
    monkeypatch.setattr("getpass.getuser", Mock(return_value="ann", side_effect=None if has_name else KeyError))
    site.apply()
    holder = next(str(call.arguments[0]) for call in site.network.calls if call.method == "lock")
    assert holder.startswith("ann@" if has_name else f"{os.getuid()}@")


@pytest.mark.parametrize(
    ("stops_pods", "problem"),
    [(True, naming(Code.INVALID_ARGUMENTS, "--final")), (False, naming(Code.NO_APISERVER, "omit --volumes"))],
)
def test_a_final_backup_that_cannot_save_volumes_stops_nothing(site: Site, stops_pods: bool, problem: str) -> None:
    task = partial(tasks.backup, str(site.directory / "b"), RECIPIENT, final=True, volumes=True, stop_pods=stops_pods)
    refuse(site, problem, partial(site.run, task), failing=("master-1 list_volume_objects",))


def test_a_backup_reports_that_it_lacks_the_volumes(site: Site) -> None:
    back_up(site)
    assert "does not contain the contents of volumes" in site.notes


def test_a_check_with_a_file_stores_the_failures_and_succeeds(site: Site) -> None:
    site["worker-1"].stop(KUBELET)
    file = site.directory / "check.json"
    site.run(lambda: tasks.check(str(file)))
    assert "kubelet" in str(json.loads(file.read_text())["findings"])


def test_addons_that_were_broken_before_fail_a_run_but_keep_its_changes(site: Site) -> None:
    site.world.broken_addons, site.flags[KUBELET] = RELEASE.version, ("--max-pods=20",)
    with pytest.raises(StepFailed, match=naming(Code.EARLIER_FAILURES, "DaemonSet/addons")):
        site.apply()
    assert "--max-pods=20" in site["worker-1"].running[KUBELET].unit.command


def test_a_deployment_records_its_home(site: Site) -> None:
    record_home = Mock()
    site.apply(after={"master-1 lock": lambda: setattr(site.deployment, "record_home", record_home)})
    record_home.assert_called()


def test_the_plan_for_a_single_master_names_the_balancer_and_each_key_once(three: Site) -> None:
    three.list_machines(*ONE)
    three.apply(prune=True, is_dry=True)
    assert ("delete", BALANCER) in list_planned(three, "worker-1")
    assert list_planned(three, "master-1").count(("delete", str(three.pki_directory / "kubelet-master-2.key"))) == 1


def test_a_worker_leaves_in_the_run_that_starts_etcd(site: Site) -> None:
    site["master-1"].stop(ETCD)
    site.list_machines("master-1")
    site.apply(prune=True)
    require_data(site)


def test_a_master_moves_in_the_run_that_starts_etcd(site: Site) -> None:
    site["master-1"].stop(ETCD)
    site["master-1"].addresses += ("192.0.2.50",)
    site.change("master-1", address="192.0.2.50")
    site.apply()
    require_data(site)


def test_the_rollout_repairs_an_etcd_that_crashes_while_a_former_master_is_kept(three: Site) -> None:
    three.flags[ETCD] = ("--snapshot-count=7000",)
    three.apply()
    for name in THREE[:2]:
        three[name].crashes[ETCD] = "--snapshot-count=7000"
    three.flags.clear()
    three.list_machines("master-1", "master-2", "worker-1")
    three.apply()
    assert len(three.store.voters) == 3


@pytest.mark.parametrize("is_renamed", [True, False], ids=["renamed", "revoked"])
def test_a_change_of_a_node_waits_for_an_apiserver_that_is_starting(site: Site, is_renamed: bool) -> None:
    if is_renamed:
        rename(site)
    else:
        site.connect("master-1").revoke_node("worker-1", 0)

    def restart_before_the_change() -> None:
        site.deployment.record_home = lambda: site["master-1"].start(APISERVER)

    site.apply(after={"master-1 lock": restart_before_the_change})
    require_data(site)


def test_a_master_with_an_empty_disk_reports_the_keys_on_its_old_one(three: Site) -> None:
    three.reinstall("master-2")
    three.apply()
    assert "its disk had all keys" in three.notes


def test_a_deployment_that_goes_back_reports_the_deleted_node(site: Site) -> None:
    rename(site)
    site.flags[APISERVER], site["master-1"].crashes[APISERVER] = ("--event-ttl=7h",), "--event-ttl=7h"
    with pytest.raises(StepFailed, match=naming(Code.ROLLED_BACK, "worker-1: delete")):
        site.apply()


def test_a_member_that_moves_still_loses_its_drop_ins_with_a_restart(site: Site) -> None:
    move(site, "master-1", "192.0.2.50")
    site["master-1"].drop_ins[ETCD] = (("own.conf", False),)
    site.apply()
    assert ("restart", ETCD) in list_planned(site, "master-1")
