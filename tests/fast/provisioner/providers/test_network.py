"""The address ranges and the firewall rules of the lab."""

import json
import subprocess

import pytest

from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers import network
from k8sfromscratch.provisioning.providers.network import _nft_rules
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.table import provider_for

ROUTES = [
    {"dst": "default", "gateway": "192.0.2.1", "dev": "eth0"},
    {"dst": "10.72.1.0/24", "dev": "br7", "scope": "link"},
    {"dst": "10.96.0.0/16", "gateway": "192.0.2.9", "dev": "eth0"},
]


@pytest.mark.parametrize(
    ("changes", "refused"),
    [
        ({}, "machine_cidr: 10.72.1.0/24 overlaps 10.72.1.0/24, which this host routes to br7; choose another range"),
        ({"libvirt_bridge": "br7"}, "machine_cidr"),  # nspawn machines use the lab's own bridge
        ({"provider": "libvirt"}, "machine_cidr"),
        ({"provider": "libvirt", "libvirt_bridge": "br8"}, "machine_cidr"),
        # The route to the machines.
        ({"provider": "libvirt", "libvirt_bridge": "br7"}, "service_cidr: 10.96.0.0/16 overlaps 10.96.0.0/16"),
        ({"provider": "libvirt", "libvirt_uri": "qemu+ssh://root@far.example/system"}, "service_cidr"),
        ({"provider": "libvirt", "libvirt_bridge": "br7", "service_cidr": "10.97.0.0/16"}, ""),
        (
            {
                "provider": "libvirt",
                "libvirt_uri": "qemu+ssh://root@far.example/system",
                "service_cidr": "10.97.0.0/16",
            },
            "",
        ),
    ],
)
def test_ranges_that_this_host_routes_elsewhere_are_rejected(
    state_directory: StateDirectory, monkeypatch: pytest.MonkeyPatch, changes: dict[str, str], refused: str
) -> None:
    monkeypatch.setattr(network, "run", lambda _argv: json.dumps(ROUTES))
    spec = ClusterSpec.model_validate(changes)
    if not refused:
        network.check_ranges(spec, provider_for(spec, state_directory).leads_to_machines)
        return
    with pytest.raises(SpecError, match=f"^{refused}"):
        network.check_ranges(spec, provider_for(spec, state_directory).leads_to_machines)


def test_only_packets_that_leave_the_lab_are_masqueraded() -> None:
    rules = _nft_rules(ClusterSpec(), "kfs-lab")
    assert (
        'ip saddr { 10.72.1.0/24, 10.244.0.0/16 } ip daddr != { 10.72.1.0/24, 10.244.0.0/16 } oifname != "kfs-br0"'
        " masquerade" in rules
    )


@pytest.mark.parametrize("destination", ["0.0.0.0/1", "128.0.0.0/1", "0.0.0.0/2", "8.0.0.0/5", "::/1", "fc00::/7"])
def test_the_parts_of_a_default_route_take_no_range(monkeypatch: pytest.MonkeyPatch, destination: str) -> None:
    monkeypatch.setattr(network, "run", lambda _argv: json.dumps([{"dst": destination, "dev": "tun0"}]))
    assert network.check_ranges(ClusterSpec(), lambda _: False) is None
    monkeypatch.setattr(network, "run", lambda _argv: json.dumps([{"dst": "10.0.0.0/8", "dev": "tun0"}]))
    with pytest.raises(SpecError, match="tun0"):
        network.check_ranges(ClusterSpec(), lambda _: False)


@pytest.mark.parametrize("is_running", [True, False])
def test_firewalld_trusts_the_bridge_as_long_as_the_lab_exists(
    state_directory, tmp_path, monkeypatch, is_running
) -> None:
    calls = []

    def run(argv, **_):
        calls.append(" ".join(argv))
        return subprocess.CompletedProcess(argv, int(argv == ["firewall-cmd", "--state"] and not is_running), "", "")

    for name in ("run", "attempt"):
        monkeypatch.setattr(network, name, run)
    monkeypatch.setattr(network, "is_installed", lambda program: program == "firewall-cmd")
    monkeypatch.setattr(network, "read_sysctl", lambda _: "1")
    monkeypatch.setattr(network, "set_sysctl", lambda *_: None)
    monkeypatch.setattr(network, "FIREWALLD_ZONES", tmp_path)
    network.ensure(ClusterSpec(), state_directory)
    assert (tmp_path / "kfs-br0.xml").exists() == is_running
    network.remove(state_directory)
    assert not (tmp_path / "kfs-br0.xml").exists()
    changes = ["firewall-cmd --zone=trusted --change-interface=kfs-br0", "firewall-cmd --remove-interface=kfs-br0"]
    assert [call for call in calls if "-interface" in call] == (changes if is_running else [])
