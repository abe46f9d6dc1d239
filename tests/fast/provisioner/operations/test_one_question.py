"""An unchanged worker costs two commands, and their answers show each kind of drift.

The judge for drift is the same deployment with operations that each read their own facts.
"""

from collections.abc import Callable
from typing import Any

import pytest

from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning import system
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import KUBELET
from k8sfromscratch.provisioning.operations.read_ahead import ReadAhead
from k8sfromscratch.provisioning.plan import Change
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.host import Host
from tests.support.fake_machines.site import NEXT_RELEASE, Site
from tests.support.fake_machines.system import SYSTEMD
from tests.support.provisioner.on_fakes.fixtures import _caches, both_shapes, empty, names, require_data, site

__all__ = ["_caches", "empty", "names", "site"]

WORKER = "worker-1"
CA = f"{layout.PKI}/ca.crt"
SETTINGS = "/etc/sysctl.d/90-k8sfromscratch.conf"
TIMER = "renew-certificates.timer"


def join(site: Site) -> None:
    site.list_machines(*site.listed, "worker-2")
    site.apply()


RUNS: dict[str, Callable[[Site], None]] = {
    "apply": Site.apply,
    "plan": lambda site: site.apply(is_dry=True),
    "join": join,
}


def list_changes(site: Site) -> list[Change]:
    return [change for changes in site.deployment.report.changes.values() for change in changes]


@both_shapes
@pytest.mark.parametrize("run", RUNS)
def test_an_unchanged_worker_costs_two_commands(site: Site, run: str) -> None:
    RUNS[run](site)
    assert site.network.commands[WORKER] == 2
    assert not [change for change in list_changes(site) if change.machine == WORKER]
    require_data(site)


@pytest.mark.parametrize(
    "settings",
    [
        {"registry": True, "backups": True, "log_endpoint": "http://192.0.2.200:3100/push"},
        {"shared_storage": {"path": "/mnt/shared"}, "control_plane": "separate"},
    ],
    ids=", ".join,
)
def test_further_roles_cost_no_further_command(site: Site, settings: dict[str, Any]) -> None:
    site.settings |= settings
    site.apply()
    for run in RUNS.values():
        run(site)
        assert site.network.commands[WORKER] == 2


def edit(host: Host, path: str) -> None:
    host.files[path] += "# by hand\n"


def run_with_other_flag(host: Host) -> None:
    text = host.units[KUBELET]
    host.install_unit(KUBELET, text.replace("--kubeconfig=", "--max-pods=5 --kubeconfig="))
    host.start(KUBELET)
    host.install_unit(KUBELET, text)


DRIFT: dict[str, Callable[[Host], object]] = {
    "an edited file": lambda host: edit(host, SETTINGS),
    "an edited file of a service": lambda host: edit(host, "/etc/containerd/config.toml"),
    "a deleted file": lambda host: host.delete_files([SETTINGS]),
    "another mode": lambda host: host.modes.update({CA: ("666", "root", "root")}),
    "another owner": lambda host: host.modes.update({CA: ("644", "nobody", "root")}),
    "an edited unit": lambda host: edit(host, SYSTEMD + KUBELET),
    "a process with other flags": run_with_other_flag,
    "a drop-in": lambda host: host.drop_ins.update({KUBELET: ((f"{SYSTEMD}{KUBELET}.d/own.conf", False),)}),
    "a stopped service": lambda host: host.stop(KUBELET),
    "a disabled service": lambda host: host.enabled.remove(KUBELET),
    "a stopped timer": lambda host: host.stop(TIMER),
    "another sysctl": lambda host: host.sysctls.update({"net.ipv4.ip_forward": "0"}),
    "a missing module": lambda host: host.modules.remove("overlay"),
    "a missing user": lambda host: host.users.remove(system.USERS[0]),
    "a missing image": lambda host: host.images.popitem(),
    "a missing plugin": lambda host: host.delete_files([f"{layout.CNI_PLUGINS}/bridge"]),
    "missing programs": lambda host: host.delete_files([layout.LAYERS]),
    "expired certificates": Host.expire_certificates,
}
INPUTS: dict[str, Callable[[Site], object]] = {
    "new code": lambda site: vars(site).update(release=NEXT_RELEASE),
    "another flag": lambda site: site.flags.update({KUBELET: ("--max-pods=90",)}),
    "another runtime setting": lambda site: site.settings.update(cgroup_driver="systemd"),
    "certificates that last longer": lambda site: site.settings.update(certificate_lifetime_hours=24 * 365 * 5),
}


@pytest.mark.parametrize("run", RUNS)
@pytest.mark.parametrize("cause", [*DRIFT, *INPUTS])
def test_the_answer_leads_to_the_same_changes_as_single_facts(
    site: Site, cause: str, run: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def list_own_changes() -> list[Change]:
        site.load(saved)
        RUNS[run](site)
        return [change for change in list_changes(site) if change.machine == WORKER]

    DRIFT[cause](site[WORKER]) if cause in DRIFT else INPUTS[cause](site)
    saved = site.save()
    with monkeypatch.context() as patches:
        patches.setattr(ReadAhead, "_find", lambda *_: None)
        expected = list_own_changes()
    assert expected and list_own_changes() == expected
    if run != "plan":
        require_data(site)
        site.apply(is_dry=True)
        assert list_changes(site) == []


@pytest.mark.parametrize("run", ["apply", "join"])
def test_an_unchanged_worker_that_is_not_healthy_fails_the_deployment(site: Site, run: str) -> None:
    site[WORKER].crashes[KUBELET] = ""
    with pytest.raises(StepFailed, match=naming(Code.SERVICE_UNHEALTHY)):
        RUNS[run](site)


def test_a_change_of_the_addons_repeats_the_health_checks_of_workers(site: Site) -> None:
    site.store.addons = ""
    site.apply()
    assert f"{WORKER} wait_until_healthy" in site.list_calls("wait_until_healthy")


def test_the_repair_of_one_worker_costs_the_others_nothing(site: Site) -> None:
    join(site)
    site["worker-2"].delete_files([SETTINGS])
    site.apply()
    assert SETTINGS in site["worker-2"].files and site.network.commands[WORKER] == 2


def test_the_single_calls_replace_a_survey_that_fails(site: Site) -> None:
    site.apply(failing=(f"{WORKER} survey",))
    assert {f"{WORKER} lock", f"{WORKER} read_facts"} <= {*site.list_calls("lock", "read_facts")}
