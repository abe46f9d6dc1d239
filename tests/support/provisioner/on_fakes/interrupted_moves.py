"""Helpers that several tests share. Subject: on fakes, interrupted moves."""

from collections.abc import Iterator
from functools import partial

import pytest

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import KUBELET
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.interruptions import Interrupt, kill
from tests.support.fake_machines.site import Site
from tests.support.fake_machines.store import Store, build_volume_object
from tests.support.provisioner.on_fakes.fixtures import install, require_data
from tests.support.provisioner.on_fakes.volumes import ROWS, require_rows


@pytest.fixture
def site(empty: Site) -> Site:
    site = install(empty, ("master-1", "worker-1", "worker-2"))
    site.store.volumes["db"] = "worker-1"
    site["worker-1"].volumes["db"] = ROWS
    return site


@pytest.fixture
def interrupt() -> Interrupt:
    return kill


def interrupt_before_the_copy_is_used(site: Site, interrupt: Interrupt) -> Iterator[str]:
    """Yields in each state in which worker-2 has a copy, and pods can still use the volume on worker-1."""
    site.list_machines("master-1", "worker-2")
    count = 0
    for cause in interrupt(site, partial(site.apply, prune=True)):
        if site.store.moves and site.store.volumes["db"] == "worker-1":
            count += 1
            yield cause
    assert count


@pytest.mark.parametrize(
    ("workers", "prune", "is_from_0_37_1"),
    [
        (["worker-2"], True, False),
        (["worker-2"], True, True),
        (["worker-2"], False, False),
        (["worker-1", "worker-2"], False, False),
    ],
)
def test_rows_that_follow_an_interrupted_move_survive(
    site: Site, interrupt: Interrupt, workers: list[str], prune: bool, is_from_0_37_1: bool
) -> None:
    for _ in interrupt_before_the_copy_is_used(site, interrupt):
        if is_from_0_37_1:
            site.store.moves["db"] = build_volume_object("db", "worker-2")
        site.list_machines("master-1", "worker-1")
        site.connect("worker-1").restart_service("kubelet")
        site.store.nodes["worker-1"].cordoned_by = ""
        site["worker-1"].volumes["db"] = b"18 rows"
        site.list_machines("master-1", *workers)
        site.apply(prune=prune)
        assert (site.store.volumes, site.store.moves) == ({"db": "worker-2"}, {})
        assert site["worker-2"].volumes == {"db": b"18 rows"}
        if not prune:
            assert KUBELET in site["worker-1"].running and not site.store.nodes["worker-1"].cordoned_by


def test_a_pod_may_write_after_each_step_of_a_move(site: Site, interrupt: Interrupt) -> None:
    site.list_machines("master-1", "worker-2")
    for _ in interrupt(site, partial(site.apply, prune=True)):
        usable = site[site.store.volumes["db"]].volumes
        if "db" in usable:
            usable["db"] = b"18 rows"
        expected = usable.get("db", ROWS)
        site.apply(prune=True)
        require_data(site)
        assert (site.store.volumes, site.store.moves) == ({"db": "worker-2"}, {})
        assert site["worker-2"].volumes == {"db": expected}


def test_a_copy_that_cannot_be_compared_needs_the_consent_of_the_user(site: Site, interrupt: Interrupt) -> None:
    for _ in interrupt_before_the_copy_is_used(site, interrupt):
        site["worker-1"].is_on = False
        with pytest.raises(StepFailed, match=naming(Code.VOLUME_AT_RISK, "worker-1", "last writes")):
            site.apply()
        assert site.store.volumes == {"db": "worker-1"}
        site.apply(prune=True, discard_volumes=True)
        assert "may lack its last writes" in site.notes and site["worker-2"].volumes == {"db": ROWS}


def test_volumes_stay_together_if_their_node_returns_after_an_interrupted_move(
    site: Site, interrupt: Interrupt, monkeypatch: pytest.MonkeyPatch
) -> None:
    site.store.volumes["log"] = "worker-1"
    site["worker-1"].volumes["log"] = b"log"
    (pod, _) = site.store.list_volume_pods()
    pod["spec"]["volumes"].append({"persistentVolumeClaim": {"claimName": "log"}})
    monkeypatch.setattr(Store, "list_volume_pods", lambda _: [pod])
    site.list_machines("master-1", "worker-2")
    for _ in interrupt(site, partial(site.apply, prune=True)):
        site.list_machines("master-1", "worker-1", "worker-2")
        site.apply()
        (node,) = set(site.store.volumes.values())
        assert {name: site[name].volumes for name in site.listed if site[name].volumes} == {
            node: {"db": ROWS, "log": b"log"}
        }
        site.list_machines("master-1", "worker-2")


def test_a_volume_survives_the_loss_of_its_target_during_the_move(site: Site, interrupt: Interrupt) -> None:
    site.list_machines("master-1", "worker-2")
    places = set()
    for _ in interrupt(site, partial(site.apply, prune=True)):
        if site.store.moves and site["worker-1"].volumes:
            places.add(site.store.volumes["db"])
            site["worker-2"].is_on = False
            site.list_machines("master-1", "worker-3")
            with pytest.raises(StepFailed, match=naming(Code.VOLUME_MOVE_CANCELED, "db is on worker-1")):
                site.apply(prune=True, discard_volumes=site.store.volumes["db"] == "worker-2")
            site.apply(prune=True)
            require_rows(site, "worker-3")
            site.list_machines("master-1", "worker-2")
    assert places == {"worker-1", "worker-2"}
