"""The preflight alone: what it accepts, which remedy it names, and how long it waits."""

from typing import Any

import pytest

from k8sfromscratch import __version__
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.remote import RESPONSE_S
from k8sfromscratch.provisioning.connections.shell import Presence
from k8sfromscratch.provisioning.model.decisions.rollout import APISERVER, ETCD
from k8sfromscratch.provisioning.preflight.observed_cluster import PAUSE_S, READINGS
from tests.support.checks.error_codes import naming
from tests.support.fake_machines import site as sites
from tests.support.fake_machines.fast_keys import read_tree, write_tree
from tests.support.fake_machines.site import NEXT_RELEASE, Site
from tests.support.provisioner.on_fakes.fixtures import ONE, THREE, use_external_etcd
from tests.support.provisioner.on_fakes.preflight_runs import check, reject

OTHERS = ("master-2", "master-3")


def stop(site: Site, *units: str, off: tuple[str, ...] = ()) -> None:
    for name in site.listed:
        site[name].is_on = name not in off
        for unit in units:
            site[name].stop(unit)


def test_only_the_pinned_version_creates_a_cluster(empty: Site) -> None:
    empty.list_machines("master-1")
    empty.settings["kfs_version"] = NEXT_RELEASE.version
    reject(empty, naming(Code.VERSION_PINNED, f"install {NEXT_RELEASE.version}"))
    empty.settings["kfs_version"] = __version__
    check(empty)


def test_only_unreachable_machines_can_be_skipped(site: Site) -> None:
    site["worker-1"].facts["missing_programs"] = ("tar",)
    assert "--skip-unreachable" not in reject(site, naming(Code.PROGRAM_MISSING, "tar"))


def test_an_external_etcd_on_a_master_may_use_only_the_ports_of_etcd(site: Site) -> None:
    site["master-1"].facts["ports"] = {2379: "etcd", 6443: "nginx"}
    reject(site, naming(Code.PORT_IN_USE, "2379"))
    use_external_etcd(site)
    assert "port 2379" not in reject(site, naming(Code.PORT_IN_USE, "6443"))


def test_a_new_route_into_the_range_of_flannel_is_refused(site: Site) -> None:
    site["worker-1"].facts["routes"] = (("10.244.1.0/24", "tun0"),)
    reject(site, naming(Code.RANGE_OVERLAP, "10.244.1.0/24", "remove this route"))


@pytest.mark.parametrize("route", ["10.0.0.0/8", "10.244.0.0/16", "10.244.0.0/20", "10.96.5.0/24"])
@pytest.mark.parametrize("name", ["worker-1", "worker-9"], ids=["installed", "new"])
def test_a_route_that_diverts_no_pods_is_a_warning_in_an_existing_cluster(site: Site, name: str, route: str) -> None:
    site.list_machines(*dict.fromkeys((*site.listed, name)))
    site[name].facts["routes"] = ((route, "tun0"),)
    check(site)
    assert f"{name}: " in site.notes and f"overlaps {route}" in site.notes


def test_a_worker_becomes_a_master_only_with_its_release(site: Site) -> None:
    site.change("worker-1", is_master=True)
    check(site)
    site.release = NEXT_RELEASE
    reject(site, naming(Code.ROLE_CHANGE_IN_UPGRADE))
    site["worker-1"].facts["architecture"] = "riscv64"  # no release can be built for it
    assert "riscv64" in check(site, is_dry=True).deployment.report.problems["worker-1"]


def test_the_api_address_does_not_stay_with_a_master_that_becomes_a_worker(three: Site) -> None:
    three.change("master-3", is_master=False)
    reject(three, naming(Code.API_ADDRESS_OUTDATED, "master-3"), api_address="192.0.2.13")
    check(three, api_address="192.0.2.101")


# Machines that are down


def test_skipped_machines_are_named(site: Site) -> None:
    check(site, skip_unreachable=True)
    assert site.notes == ""
    stop(site, off=("worker-1",))
    reject(site, naming(Code.UNREACHABLE, "--skip-unreachable"))
    check(site, skip_unreachable=True)
    assert "Skipped: worker-1." in site.notes


@pytest.mark.parametrize("options", [{"skip_unreachable": True}, {"is_dry": True}, {"without": OTHERS}], ids=str)
def test_only_a_restore_continues_without_most_masters(three: Site, options: dict[str, Any]) -> None:
    stop(three, off=OTHERS)
    reject(three, naming(Code.NO_QUORUM, "2 of 3", "start master-2, master-3"), **options)
    assert "Skipped" not in three.notes
    check(three, is_restore=True, **options)


def test_most_masters_may_repair_their_stopped_services(three: Site) -> None:
    stop(three, ETCD, APISERVER, off=("master-3",))
    check(three, skip_unreachable=True)
    assert "Skipped: master-3." in three.notes


def test_one_master_suffices_with_an_external_etcd(three: Site) -> None:
    use_external_etcd(three)
    stop(three, APISERVER, off=OTHERS)
    check(three, skip_unreachable=True)
    assert "Skipped: master-2, master-3." in three.notes


def test_the_only_master_is_not_skipped_with_an_external_etcd(site: Site) -> None:
    use_external_etcd(site)
    stop(site, off=("master-1",))
    reject(site, naming(Code.NO_APISERVER, "start master-1"), skip_unreachable=True)


def test_masters_that_reject_sudo_do_not_count_as_down(three: Site) -> None:
    three["master-2"].is_root = three["master-3"].is_root = False
    three["master-1"].stop(ETCD)
    check(three, without=OTHERS)
    stop(three, APISERVER)
    assert "are down" not in reject(three, naming(Code.NOT_ROOT, "sudo"))


def test_the_plan_of_a_lab_accepts_a_stopped_master_and_does_not_replace_it(site: Site) -> None:
    stop(site, off=("master-1",))
    cluster = check(site, {"master-1": Presence.TO_START}, is_dry=True)
    assert cluster.get_found("master-1", "192.0.2.11") == "it does not run" and cluster.plan.joins == ()


def test_excluded_machines_that_hang_cause_at_most_a_short_delay(three: Site) -> None:
    three["worker-1"].hangs = True
    for without, limit_s in ((["worker-1"], 0), (["worker-1", "master-3"], RESPONSE_S)):
        three[without[-1]].hangs, start_s = True, three.elapsed_s + sites.PAUSE_S
        check(three, without=without)
        assert three.elapsed_s - start_s <= limit_s


def test_the_preflight_waits_only_if_a_starting_member_could_explain_a_problem(three: Site) -> None:
    def count_pauses(problem: str, **options: Any) -> float:
        start_s = three.elapsed_s + sites.PAUSE_S
        if problem:
            reject(three, problem, **options)
        else:
            check(three, **options)
        return (three.elapsed_s - start_s) / PAUSE_S

    three.store.volumes["db"], three["worker-1"].volumes["db"] = "worker-1", b"rows"
    three.settings["masters_run_pods"] = False
    three.list_machines(*THREE[:3])
    assert count_pauses(naming(Code.VOLUME_AT_RISK), prune=True) == 0
    three.list_machines(*THREE)
    three["master-3"].stop(ETCD)
    assert count_pauses("") == 0
    three.list_machines(*THREE, "master-4")
    stop(three, off=OTHERS)
    assert count_pauses(naming(Code.NO_QUORUM, "master-4")) == READINGS - 1
    three.settings["pod_cidr"] = "10.200.0.0/16"
    assert count_pauses("cannot be changed") == 0
    three.settings.clear()
    stop(three, ETCD, off=OTHERS)
    assert count_pauses("cannot join", without=["master-1"]) == 0


# Machines that have left the file


def test_an_outdated_directory_gets_the_keys_and_machines_of_the_masters(site: Site) -> None:
    outdated = read_tree(site.directory)
    site.list_machines(*ONE, "worker-2")
    site.apply()
    write_tree(site.directory, outdated, read_tree(site.directory))
    site.list_machines(*ONE)
    assert list(check(site).leaving) == ["worker-2"]
    assert (site.pki_directory / "kubelet-server-worker-2.key").exists()


def test_the_apiserver_of_a_leaving_master_is_not_used(site: Site) -> None:
    site.store.volumes["db"], site["master-1"].volumes["db"] = "master-1", b"rows"
    site.list_machines("master-2", "worker-1")
    cluster = check(site)
    assert cluster.find_apiserver() is None
    assert all(each.is_usable for each in cluster.read_again(with_nodes=True).topology.machines)


def test_a_plan_moves_a_volume_to_a_future_machine_but_not_with_a_limit_or_in_a_restore(site: Site) -> None:
    site.store.volumes["db"], site["worker-1"].volumes["db"] = "worker-1", b"rows"
    site.list_machines("master-1", "worker-2")
    assert check(site, without=["master-1"]).moves.targets == check(site, is_restore=True).moves.targets == {}
    stop(site, off=("worker-2",))
    cluster = check(site, {"worker-2": Presence.TO_CREATE}, is_dry=True, prune=True)
    assert list(cluster.moves.targets.values()) == ["worker-2"]
