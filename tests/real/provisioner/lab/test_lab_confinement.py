"""What security scanners and `systemd-analyze security` find on a master."""

import re

from tests.support.provisioner.lab.fixtures import Lab

RENEWAL = "renew-certificates.service"


def test_scanners_find_the_components_and_their_safe_defaults(lab: Lab) -> None:
    """kube-bench looks for a process whose name and first word are those of upstream's program."""
    expected = {
        "etcd": {"--client-cert-auth=true"},
        "kube-apiserver": {"--profiling=false"},
        "kubelet": {"--anonymous-auth=false", "--authorization-mode=Webhook"},
    }
    for name, flags in expected.items():
        program, *words = lab.ssh(lab.masters[0], f"ps -ww -C {name} -o cmd --no-headers").split()
        assert program.endswith(f"/{name}") and flags <= set(words)


def test_the_renewal_is_as_confined_as_the_apiserver(lab: Lab) -> None:
    report = lab.ssh(lab.masters[0], f"systemd-analyze security --no-pager {RENEWAL} kube-apiserver.service")
    exposure = {unit: float(level) for unit, level in re.findall(r"exposure level for (\S+): ([\d.]+)", report)}
    assert exposure[RENEWAL] <= exposure["kube-apiserver.service"] < 4


def test_the_confined_renewal_runs_on_masters_and_workers(lab: Lab) -> None:
    for machine in (lab.masters[0], *lab.workers[:1]):
        lab.ssh(machine, f"systemctl start --wait {RENEWAL} || {{ journalctl -n 30 -u {RENEWAL}; exit 1; }}")
        assert "pki/kubelet.crt" in str(lab.get("node", machine)["metadata"]["annotations"])


def test_the_services_trust_the_authorities_of_the_system(lab: Lab) -> None:
    variables = lab.ssh(lab.masters[0], "systemctl show --value --property=Environment kube-apiserver").strip()
    authority = "/usr/share/ca-certificates/mozilla/ISRG_Root_X1.crt"
    verified = lab.ssh(lab.masters[0], f"env {variables} openssl verify {authority}")
    assert verified.endswith(": OK\n")
