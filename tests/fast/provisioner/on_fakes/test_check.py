"""The diagnosis applies the preflight's rules to running machines, and a failure skips only what depends on it."""

from dataclasses import replace
from typing import Any

import pytest

from k8sfromscratch.provisioning.check.diagnosis import diagnose
from k8sfromscratch.provisioning.codes import Code, find_codes
from tests.support.fake_machines.remote import FakeRemote
from tests.support.fake_machines.site import Site


@pytest.mark.parametrize(
    ("facts", "codes", "is_warning"),
    [
        ({"memory_mb": 100}, [Code.MEMORY_LOW], False),
        ({"has_default_route": False}, [Code.ROUTE_MISSING], False),
        ({"routes": (("10.244.1.0/24", "tunl0"),)}, [Code.RANGE_OVERLAP], False),
        ({"routes": (("10.244.0.0/15", "vpn0"),)}, [], True),
        ({"network_configurations": ("/etc/cni/net.d/10-calico.conflist",)}, [Code.EARLIER_CLUSTER], True),
    ],
)
def test_a_rule_of_the_preflight_names_its_machine(
    site: Site, facts: dict[str, Any], codes: list[Code], is_warning: bool
) -> None:
    site.apply(is_dry=True)
    worker = next(machine for machine in site.deployment.machines if machine.name == "worker-1")
    worker.facts = replace(worker.facts, **facts)
    diagnosis = diagnose(site.deployment, with_pods=True)
    (finding,) = diagnosis.findings
    assert finding.cause.startswith("worker-1: ") and finding.is_warning == is_warning
    assert find_codes(str(finding)) == codes
    assert not {"pods", "pod network", "Services", "DNS"} & diagnosis.skipped.keys()


def test_a_stopped_scheduler_does_not_skip_the_test_of_the_network(site: Site) -> None:
    site.apply(is_dry=True)
    for master in site.deployment.masters:
        site[master.name].stop("kube-scheduler.service")
    diagnosis = diagnose(site.deployment, with_pods=True)
    assert diagnosis.failures and "pod network" not in diagnosis.skipped


def test_a_worker_cannot_blame_another_machine_for_a_port(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    site.apply(is_dry=True)
    remote: FakeRemote = next(machine for machine in site.deployment.machines if not machine.is_master).remote
    examine = remote.examine
    lie = [(site.deployment.masters[0].address, 2379, "blocked")]
    monkeypatch.setattr(remote, "examine", lambda *arguments: replace(examine(*arguments), closed_ports=lie))
    assert diagnose(site.deployment, with_pods=True).findings == ()
