"""A new cluster and a run without changes: the order of deploy.py, the lock, and the preflight."""

import re
import shutil

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.manifests.synchronize import apply_manifests
from k8sfromscratch.provisioning.model.decisions.rollout import APISERVER, KUBELET, Release
from k8sfromscratch.provisioning.users.users import apply_users
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.artifacts import build_release, parse_release
from tests.support.fake_machines.site import NEXT_RELEASE, RELEASE, Site
from tests.support.provisioner.on_fakes.fixtures import (
    ONE,
    RECIPIENT,
    THREE,
    back_up,
    both_shapes,
    build_restore,
    refuse,
    require_data,
    rotate,
)

RENEWAL = "renew-certificates.timer"
BACKUP = "kfs-backup.timer"
AGENT = "kfs-backup-agent.socket"
OTHER_LOCK = ("4711", "anna@laptop")


@both_shapes
def test_a_new_cluster_works_and_a_second_run_changes_nothing(empty: Site, names: tuple[str, ...]) -> None:
    empty.settings["backups"] = {"recipients": [RECIPIENT]}
    empty.list_machines(*names)
    empty.apply()
    empty.require_health()
    assert len(empty.world.stores) == 1 and all(empty[name].is_remembered for name in names)
    assert [empty[name].timers for name in names] == [*[{RENEWAL, AGENT, BACKUP}] * (len(names) - 1), {RENEWAL, AGENT}]
    before = empty.save()
    empty.apply()
    assert empty.save() == before and empty.list_calls() == ["master-1 apply_objects"]
    assert not any(empty.deployment.report.changes.values())


def test_the_order_of_a_new_cluster_and_of_an_upgrade(empty: Site) -> None:
    start = ["Base | Remember the original state", "base", "pki", "History | Record the deployment"]
    start += [
        "etcd",
        "etcd | Members",
        "etcd | Room for writes",
        "control_plane",
        "api_address",
        "Members | Replaced nodes",
    ]
    nodes = ["registry", "runtime", "node", "log_collector", "Rollout | Restart the services"]
    end = [
        "renewal",
        "backup",
        "Storage | The machines share their files",
        "Storage | Restores that are pending",
        "Checks | The add-ons' pods are available",
        "checks",
    ]
    end += ["Rollout | The cluster is healthy", "Resize | The machines"]
    end += ["Members | Volumes of machines that leave", "Members | Machines that leave", apply_manifests.title]
    end += [
        "Network | The user's plugin connects the pods",
        "Members | Machines that leave",
        "Checks | The workloads are as ready as before",
        "Checks | Earlier failures",
        "History | Record the changes",
    ]
    empty.list_machines(*ONE)
    empty.apply()
    assert empty.executor.done == [*start, "addons", *nodes, apply_users.title, "node_ready", "dns_pods", *end]
    assert "master-1 has_object" in empty.list_calls("has_object"), "it looks for the user's manifests"
    empty.release = NEXT_RELEASE
    empty.apply()
    assert empty.executor.done == [*start, *nodes, "addons", apply_users.title, "node_ready", *end]


def test_a_run_without_changes_knows_the_manifests_from_its_first_look(site: Site) -> None:
    site.apply()
    assert site.list_calls("has_object") == []


def test_waiting_for_a_cluster_fails_with_a_stopped_kubelet_or_a_broken_addon(site: Site) -> None:
    site.run(tasks.wait_until_ready)
    assert site.executor.done[-1] == "checks"
    site.world.broken_addons = RELEASE.version
    refuse(site, naming(Code.ADDONS_UNAVAILABLE, "120 s"), lambda: site.run(tasks.wait_until_ready))
    site.world.broken_addons = ""
    site["worker-1"].stop(KUBELET)
    refuse(site, naming(Code.SERVICE_UNHEALTHY, "worker-1: kubelet.service"), lambda: site.run(tasks.wait_until_ready))


# The lock

COMMANDS = {
    "apply": lambda site, file: site.apply(),
    "rollback": lambda site, file: site.run(tasks.rollback),
    "rotate": lambda site, file: rotate(site),
    "backup": lambda site, file: back_up(site, "second"),
    "restore": lambda site, file: build_restore(site, file)(),
    "take-over": lambda site, file: site.run(tasks.take_over),
    "reset": lambda site, file: site.run(tasks.reset),
}


@pytest.mark.parametrize("command", COMMANDS)
def test_no_command_runs_beside_another_deployment(site: Site, command: str) -> None:
    file, site["worker-1"].lock = back_up(site), OTHER_LOCK
    refuse(site, naming(Code.LOCKED, "anna@laptop", "`kill 4711` on worker-1"), lambda: COMMANDS[command](site, file))


def test_the_first_master_decides_between_two_deployments(three: Site) -> None:
    three.list_machines(*reversed(THREE))
    three["master-1"].lock = OTHER_LOCK
    refuse(three, naming(Code.LOCKED, "master-1"))
    assert three.list_calls("lock") == ["master-1 lock"]


def test_a_machine_that_cannot_be_locked_stops_the_run(site: Site) -> None:
    refuse(site, naming(Code.LOCK_FAILED, "worker-1"), failing=("worker-1 lock",))


def test_a_dry_run_names_the_lock_and_takes_none(site: Site) -> None:
    site["master-1"].lock = OTHER_LOCK
    site.apply(is_dry=True)
    assert "anna@laptop" in site.notes
    assert [call.arguments for call in site.network.calls if call.method == "lock"] == [("",)]


# The machines' requirements


@pytest.mark.parametrize(
    ("damage", "problem"),
    [
        ({"is_on": False}, naming(Code.UNREACHABLE)),
        ({"hangs": True}, naming(Code.UNREACHABLE)),
        ({"is_root": False}, naming(Code.NOT_ROOT)),
        ({"facts": {"memory_mb": 64}}, naming(Code.MEMORY_LOW, "64 MB")),
        ({"facts": {"clock_s": 0}}, naming(Code.CLOCK_SKEW)),
        ({"facts": {"ports": {10250: "nginx"}}}, naming(Code.PORT_IN_USE, "10250", "nginx")),
    ],
)
def test_one_bad_machine_stops_all_until_it_is_excluded(site: Site, damage: dict, problem: str) -> None:
    vars(site["worker-1"]).update(damage)
    site.release = NEXT_RELEASE
    assert re.match(naming("- worker-1: ", "--limit"), refuse(site, problem))
    site.apply(is_dry=True)
    assert re.match(problem, site.deployment.report.problems["worker-1"])
    site.apply(without=["worker-1"])
    assert (site["master-1"].code, site["worker-1"].code) == (NEXT_RELEASE, RELEASE)


def test_a_machine_whose_facts_cannot_be_read_stops_the_run(site: Site) -> None:
    refuse(site, "worker-1: read_facts has failed", failing=("worker-1 read_facts",))


def test_a_firewall_stops_a_new_machine(site: Site) -> None:
    site.list_machines(*ONE, "master-2")
    site["master-2"].blocked_ports = (2380, 10250)
    site["worker-1"].blocked_ports = (10250,)  # only new machines are tested
    assert "worker-1" not in refuse(site, naming(Code.FIREWALL_BLOCKS, "master-2: master-1", "2380, 10250"))


def test_a_firewall_must_let_backups_pass(site: Site) -> None:
    site.list_machines(*ONE, "worker-2")
    site.settings["backups"] = True
    site["worker-2"].blocked_ports = (10262,)
    refuse(site, naming(Code.FIREWALL_BLOCKS, "worker-2", "10262"))


def test_the_pods_range_may_overlap_routes_only_of_the_users_running_plugin(empty: Site) -> None:
    empty.settings["cni"] = "none"
    empty.list_machines("master-1")
    routes = {"routes": (("10.244.1.0/24", "cali0"),)}
    empty["master-1"].facts = routes
    assert "--limit" not in refuse(empty, naming(Code.RANGE_OVERLAP, "pod_cidr 10.244.0.0/16"))
    empty["master-1"].facts = {}
    empty.apply()
    empty["master-1"].facts = routes
    empty.apply()


# The version


@pytest.mark.parametrize(
    ("installed", "wanted", "problem"),
    [
        (RELEASE, build_release(2), naming(Code.VERSION_UNSUPPORTED)),
        (build_release(1, RELEASE.data_format + 1), RELEASE, naming(Code.DATA_FORMAT_NEWER)),
        (parse_release("d1", "0.37.0_format_1"), RELEASE, naming(Code.VERSION_UNSUPPORTED, "0.37.1")),
    ],
)
@pytest.mark.parametrize("name", ONE)
def test_an_unsafe_version_is_refused(site: Site, name: str, installed: Release, wanted: Release, problem: str) -> None:
    site[name].install_code(installed)
    site.release = wanted
    assert name in refuse(site, problem)


def test_a_worker_becomes_no_master_during_an_upgrade(site: Site) -> None:
    site.change("worker-1", is_master=True)
    site.release = NEXT_RELEASE
    refuse(site, naming(Code.ROLE_CHANGE_IN_UPGRADE, "worker-1"))


# The guards, with what the preflight reads


def test_a_control_host_without_the_keys_is_refused(site: Site) -> None:
    shutil.rmtree(site.pki_directory)
    refuse(site, naming(Code.KEYS_MISSING, "master-1, worker-1"))


def test_a_machine_with_other_keys_is_refused(site: Site) -> None:
    site["worker-1"].files[f"{layout.PKI}/ca.crt"] = (site.pki_directory / "etcd/ca.crt").read_text()
    refuse(site, naming(Code.KEYS_DIFFER, "worker-1", "(ca.crt)"))


def test_a_running_cluster_keeps_its_range_of_pods(site: Site) -> None:
    site.settings["pod_cidr"] = "10.200.0.0/16"
    refuse(site, naming(Code.IMMUTABLE_SETTING, "pod_cidr", "10.244.0.0/16"))


@pytest.mark.parametrize("without", [[], ["worker-1"]])
def test_no_empty_cluster_replaces_a_lost_master(site: Site, without: list[str]) -> None:
    site.reinstall("master-1")
    refuse(site, naming(Code.DATA_AT_RISK, "worker-1"), without=without)


def test_an_excluded_master_with_other_keys_is_refused(three: Site) -> None:
    three["master-3"].files[f"{layout.PKI}/ca.crt"] = (three.pki_directory / "etcd/ca.crt").read_text()
    refuse(three, naming(Code.KEYS_DIFFER, "master-3"), without=["master-3"])


def test_the_api_address_does_not_stay_with_a_master_that_becomes_a_worker(three: Site) -> None:
    three.settings["api_address"] = "192.0.2.13"
    three.change("master-3", is_master=False)
    refuse(three, naming(Code.API_ADDRESS_OUTDATED, "192.0.2.13", "master-3"), prune=True)


def test_an_excluded_worker_is_not_contacted(site: Site) -> None:
    site.apply(without=["worker-1"])
    assert "worker-1" not in {call.machine for call in site.network.calls}


@both_shapes
def test_a_deployment_starts_stopped_services(site: Site, names: tuple[str, ...]) -> None:
    for name in names:
        site[name].running.clear()
    site.apply()
    require_data(site)


def test_a_service_that_never_works_fails_the_first_deployment(empty: Site) -> None:
    empty.list_machines("master-1")
    empty["master-1"].crashes[APISERVER] = ""
    with pytest.raises(StepFailed, match=naming(Code.SERVICE_UNHEALTHY, "kube-apiserver.service")):
        empty.apply()
    empty["master-1"].crashes.clear()
    empty.apply()
    empty.require_health()
