"""The fake machines themselves: they fulfill the contract of `Remote`, and notice violated invariants."""

import inspect

import pytest

from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.machine_tool.layout import KEYS, NEXT_VENV
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.errors import Unreachable
from k8sfromscratch.provisioning.model.decisions.rollout import ETCD, KUBELET
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.contract import Machines, RemoteContract
from tests.support.fake_machines.remote import FakeRemote
from tests.support.fake_machines.site import NEXT_RELEASE, Site
from tests.support.provisioner.on_fakes.fixtures import THREE, both_shapes


@pytest.fixture
def machines(site: Site) -> Machines:
    return Machines(site.connect("master-1"), "master-1", "192.0.2.11", site.connect("worker-1"), "worker-1")


@both_shapes
class TestFakeMachines(RemoteContract):
    pass


def test_the_fake_overrides_each_call_with_the_same_signature() -> None:
    def describe(value: object) -> inspect.Signature:
        return inspect.signature(value.fget if isinstance(value, property) else value)

    names = [name for name in dir(MasterRemote) if not name.startswith("_") and name != "trust"]
    assert [name for name in names if getattr(FakeRemote, name) is getattr(MasterRemote, name)] == []
    assert {name for name in dir(FakeRemote) if not name.startswith("_")} == {*names, "trust"}
    for name in names:
        assert describe(getattr(FakeRemote, name)) == describe(getattr(MasterRemote, name))


def test_a_machine_that_hangs_costs_its_time_limit(site: Site) -> None:
    site["worker-1"].hangs, before_s = True, site.network.clock.monotonic()
    with pytest.raises(Unreachable, match=naming(Code.UNREACHABLE)):
        site.connect("worker-1").read_release()
    assert site.network.clock.monotonic() == before_s + 300


def restart_two_members(site: Site) -> None:
    for name in THREE[:2]:
        site.connect(name).restart_service("etcd")


def upgrade_the_worker(site: Site) -> None:
    site["worker-1"].install_code(NEXT_RELEASE, NEXT_VENV)
    site.connect("worker-1").switch({KUBELET: site["worker-1"].units[KUBELET]}, [], [], has_code=True, is_drained=False)


def delete_all_data(site: Site) -> None:
    for name in THREE[:3]:
        site.connect(name).remove_control_plane([ETCD])


def lose_the_key(site: Site) -> None:
    site.store.secret_key = "a key that no file has"
    site.connect("worker-1").commit()


def change_without_lock(site: Site) -> None:
    site.release_locks()
    site.connect("worker-1").commit()


def restart_in_a_role(site: Site) -> None:
    with site.network.call("worker-1", site["worker-1"], "role node", changes=True):
        site["worker-1"].start(KUBELET)


def change_the_cgroup_driver(site: Site) -> None:
    text = site["worker-1"].units[KUBELET].replace("--kubeconfig=", "--cgroup-driver=systemd --kubeconfig=")
    site.connect("worker-1").switch({KUBELET: text}, [], [], has_code=False, is_drained=False)


def publish_the_keys(site: Site) -> None:
    site["master-1"].modes[KEYS] = ("640", "root", "root")
    site.connect("master-1").commit()


def reset_with_a_volume(site: Site) -> None:
    site["worker-1"].volumes_aside = (b"rows",)
    site["worker-1"].lock = None
    site.connect("worker-1").reset()


@pytest.mark.parametrize(
    ("damage", "violation"),
    [
        (restart_two_members, "etcd has lost its quorum"),
        (upgrade_the_worker, "the worker is newer than a master"),
        (delete_all_data, "the last copy of etcd's data is gone"),
        (lose_the_key, "the key of the Secrets is lost"),
        (lose_the_key, "cannot decrypt the Secrets"),
        (change_without_lock, "without the lock"),
        (restart_in_a_role, "a role has restarted kubelet.service"),
        (change_the_cgroup_driver, "the node was not drained"),
        (publish_the_keys, f"other users can read {KEYS}"),
        (reset_with_a_volume, "the files of a volume were deleted"),
        (lambda site: site.connect("master-1").set_data_aside("old"), "replaced under a running etcd"),
        (lambda site: site.connect("master-1").delete_node("worker-1"), "deleted without a drain"),
    ],
)
def test_each_invariant_notices_its_violation(three: Site, damage, violation: str) -> None:
    for name in THREE:
        three.connect(name).lock("a test")
    damage(three)
    assert violation in "\n".join(three.network.violations)


@pytest.mark.parametrize(
    ("task", "violation"),
    [
        (lambda site: setattr(site.store, "addons", NEXT_RELEASE.version), "an image that worker-1 lacks"),
        (lambda site: (site.pki_directory / "sa.key").unlink(missing_ok=True), "has lost its key pki/sa.key"),
        (lambda site: pki.write(site.directory / "copy", b"PRIVATE KEY", 0o644), "can read copy"),
        (lambda site: (site.directory / "note").touch(), "a dry run has changed something"),
    ],
)
def test_each_invariant_of_a_run_notices_its_violation(site: Site, task, violation: str) -> None:
    with pytest.raises(AssertionError, match=violation):
        site.run(lambda: task(site), is_dry=True)
