"""Every refusal of the roles, on real machines: the lab's cluster, and spare machines without our software.

Each deployment takes seconds. `tests/fast/provisioner` therefore tests the further combinations, with facts that
were recorded on such machines.
"""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.provisioning.model.fingerprints import IDENTITY
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from tests.support.programs.lab_commands import UP
from tests.support.provisioner.lab.fixtures import Lab
from tests.support.provisioner.lab.guarded import (
    UNREACHABLE,
    Checkout,
    Spare,
    hash_files,
    run_on_lab,
    run_python,
    start_spares,
)

RESTORE_KEYS = "get the keys with `kfs cluster take-over`"


@pytest.fixture(scope="module")
def spares(lab: Lab) -> Iterator[list[Spare]]:
    """Tests leave the first two as they were. Only the test of the requirements uses the third."""
    with start_spares(lab, 3) as started:
        yield started


@pytest.fixture
def checkout(lab: Lab, tmp_path: Path) -> Checkout:
    return Checkout(lab, tmp_path)


# -- masters


def test_new_masters_join_and_create_no_cluster(checkout: Checkout, spares: list[Spare]) -> None:
    checkout.masters += [spares[0].listed("new-1"), spares[1].listed("new-2")]
    status, said = checkout.deploy("--dry", "--limit=@own/new-1")
    assert status == 0 and said.count("as a learner") == 1 and "first member of a new cluster" not in said, said


def test_new_masters_form_no_cluster_while_the_old_ones_are_unreachable(
    checkout: Checkout, spares: list[Spare]
) -> None:
    shutil.rmtree(checkout.directory)
    old = [{**master, "ssh": UNREACHABLE} for master in checkout.masters]
    checkout.masters, checkout.workers = [*old, spares[0].listed("new-1"), spares[1].listed("new-2")], []
    assert "the master master-1 may contain the cluster's data and keys, but cannot be read" in checkout.refused()


def test_no_master_leaves_before_its_successor_has_joined(checkout: Checkout, spares: list[Spare]) -> None:
    checkout.masters[0] = spares[0].listed("new", **UNREACHABLE)
    assert "the master master-1 cannot leave before new has joined" in checkout.refused("--data=prune=true")


def test_a_master_with_an_empty_disk_starts_no_empty_cluster(checkout: Checkout, spares: list[Spare]) -> None:
    address = checkout.masters[0]["address"]
    checkout.masters[0] = spares[0].listed("master-1", address)
    with spares[0].changed(f"ip address add {address}/32 dev lo", f"ip address del {address}/32 dev lo"):
        said = checkout.refused("--limit=@own/master-1")
    assert (
        "An empty cluster would replace it" if len(checkout.masters) == 1 else "the member master-1 still uses"
    ) in said


def test_the_keys_of_a_cluster_are_not_used_for_other_masters(checkout: Checkout, spares: list[Spare]) -> None:
    checkout.masters, checkout.workers = [spares[0].listed("master-1")], []
    checkout.pki.with_name("pki.machines.json").write_text("[]")  # so the old masters cannot be reached
    assert "belongs to a cluster that may still run on other machines" in checkout.refused()


# -- keys


def test_make_lab_without_the_keys_changes_nothing(lab: Lab) -> None:
    def describe_machines() -> object:
        script = "find /etc/kubernetes /etc/systemd/system -type f -exec sha256sum {} + | sort"
        return lab.invocations(), [lab.ssh(machine.name, script) for machine in lab.spec.machines]

    before = describe_machines()
    kept = (StateDirectory.of_lab().path / "pki").rename(StateDirectory.of_lab().path / "pki.kept")
    try:
        status, said = run_on_lab(*UP, environment={})
        created = hash_files(StateDirectory.of_lab().path / "pki")
    finally:
        shutil.rmtree(StateDirectory.of_lab().path / "pki", ignore_errors=True)
        kept.rename(StateDirectory.of_lab().path / "pki")
    assert status != 0 and "pki contains no keys" in said and RESTORE_KEYS in said, said
    assert created == {}
    assert describe_machines() == before


def test_a_second_checkout_cannot_add_a_worker(checkout: Checkout, spares: list[Spare]) -> None:
    shutil.rmtree(checkout.directory)
    checkout.workers.append(spares[0].listed("new"))
    assert "pki contains no keys" in checkout.refused("--limit=@own/new")


def test_each_key_is_compared(checkout: Checkout, tmp_path: Path) -> None:
    spec, foreign = checkout.pki / "spec.json", tmp_path / "foreign"
    words = ("k8sfromscratch.components.pki", "ensure", f"--dir={foreign}", f"--spec={spec}")
    assert run_python(*words, environment={})[0] == 0
    for name in IDENTITY:
        shutil.copy(foreign / name, checkout.pki / name)
    all_keys = "ca.crt, etcd/ca.crt, front-proxy-ca.crt, signer-ca.crt, signer-ca.key, sa.key, encryption.secret"
    said = checkout.refused()
    assert f"master-1 has other keys than {checkout.pki} ({all_keys})" in said
    assert f"worker-1 has other keys than {checkout.pki} (ca.crt)" in said


def test_a_missing_encryption_key_is_not_created_again(checkout: Checkout) -> None:
    (checkout.pki / "encryption.secret").unlink()
    assert "pki lacks encryption.secret" in checkout.refused()


def test_a_ca_is_not_issued_again_for_another_key(checkout: Checkout) -> None:
    (checkout.pki / "ca.key").write_bytes(pki.key_pem(pki.make_key()))
    assert "ca.key is not the key of ca.crt: restore both" in checkout.refused()


def test_a_machine_of_another_cluster_is_not_taken_over(checkout: Checkout, spares: list[Spare]) -> None:
    checkout.workers.append(spares[0].listed("new"))
    other_ca = (checkout.pki / "front-proxy-ca.crt").read_text()
    install = f"mkdir -p /etc/kubernetes/pki && echo '{other_ca}' >/etc/kubernetes/pki/ca.crt"
    with spares[0].changed(install, "rm -r /etc/kubernetes"):
        assert f"new has other keys than {checkout.pki} (ca.crt)" in checkout.refused()


# -- nodes and settings


def test_a_new_machine_does_not_get_the_name_of_a_running_node(checkout: Checkout, spares: list[Spare]) -> None:
    address = checkout.workers[0]["address"]
    checkout.workers[0] = spares[0].listed("worker-1")
    said = checkout.refused()
    assert f"replaces the node worker-1 ({address}), which still runs" in said and "--prune" in said


def test_a_new_worker_needs_the_clusters_ranges_and_domain(lab: Lab, checkout: Checkout, spares: list[Spare]) -> None:
    checkout.workers.append(spares[0].listed("new"))
    changed = {"pod_cidr": "10.200.0.0/16", "service_cidr": "10.201.0.0/16", "cluster_domain": "other.local"}
    checkout.settings |= changed
    said = checkout.refused("--limit=@own/new")
    for name, value in changed.items():
        assert f"{name} is {getattr(lab.spec, name)} in the running cluster and cannot be changed (got {value})" in said


def test_a_new_worker_is_accepted_while_another_is_unreachable(checkout: Checkout, spares: list[Spare]) -> None:
    checkout.workers[0]["ssh"] = UNREACHABLE
    checkout.workers.append(spares[0].listed("new"))
    status, said = checkout.deploy("--dry", "--limit=@own/new")
    assert status == 0 and "kubelet-new.crt" in said, said


# -- requirements of a machine

SPOIL = r"""
set -e
useradd --create-home --password '*' guest && cp -r /root/.ssh ~guest && chown -R guest ~guest
mount -t tmpfs -o size=10m small /opt
mount --bind -o ro /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv4/ip_forward
echo 'net.ipv4.ip_forward = 0' >/etc/sysctl.d/99-mine.conf
mkdir -p /etc/cni/net.d && touch /etc/cni/net.d/10-calico.conflist
ip route add 10.244.7.0/24 dev host0
ip address add 10.96.5.5/32 dev lo
echo 'nameserver 10.96.0.53' >/etc/resolv.conf
systemd-run --quiet --socket-property=ListenStream=6443 true
# A container shares kernel and clock with the host, so the machine only reports other values for them.
report() { printf '%b\n' "$2" >/run/${1##*/} && mount --bind /run/${1##*/} $1; }
report /proc/1/comm init
report /proc/meminfo 'MemTotal: 409600 kB'
report /proc/swaps 'Filename\n/swapfile'
mount -t tmpfs none /sys/fs/cgroup
[ ! -d /sys/module ] || mount -t tmpfs none /sys/module
program() { printf '#!/bin/sh\n%s\n' "$2" >/usr/local/bin/$1 && chmod 755 /usr/local/bin/$1; }
program systemd-detect-virt false
program modprobe false
program uname 'exec setarch i686 /bin/uname "$@"'
program date 'exec /bin/date --date=-1day "$@"'
"""
SPOILED = (
    "architecture i686 is not supported",
    "process 1 is init",
    "the network plugin of /etc/cni/net.d/10-calico.conflist",
    "memory is 400 MB: at least 900 MB",
    "/opt has 10 MB free",
    "swap is on",
    "the clock differs by -86",
    "the kernel lacks the modules overlay",
    "cgroups lack the controllers cpu, memory, pids",
    "/proc/sys cannot be written",
    "99-mine.conf sets net.ipv4.ip_forward = 0 at every boot",
    "port 6443 for the apiserver is in use by systemd",
    "pod_cidr 10.244.0.0/16 overlaps 10.244.7.0/24, which the machine routes to host0",
    "service_cidr 10.96.0.0/16 contains 10.96.5.5, the machine's address on lo",
    "service_cidr 10.96.0.0/16 contains 10.96.0.53, the machine's name server",
    "commands run as user 1000, not as root",
    "its user must be able to use sudo",
    "node_address 192.0.2.3 is not one of the machine's",
    "check that it is running",
)


def test_each_unmet_requirement_stops_a_new_cluster(checkout: Checkout, spares: list[Spare]) -> None:
    good, _, spoiled = spares
    spoiled.ssh(SPOIL)
    shutil.rmtree(checkout.directory)
    checkout.masters, checkout.settings = [spoiled.listed("spoiled")], {"backend": "wireguard", "swap": "refuse"}
    checkout.workers = [
        spoiled.listed("not-root", "192.0.2.1", user="guest", sudo=False),
        spoiled.listed("no-sudo", "192.0.2.2", user="guest"),
        good.listed("other-address", "192.0.2.3"),
        {"name": "off", "address": "192.0.2.4", "ssh": UNREACHABLE},
    ]
    status, said = checkout.deploy()
    assert status != 0 and [problem for problem in SPOILED if problem not in said] == [], said
    assert not checkout.directory.exists()

    checkout.masters[0]["address_ipv6"] = "2001:db8::1"
    checkout.workers, checkout.settings = [], {"ip_families": "ipv4,ipv6"}
    status, said = checkout.deploy()
    assert status != 0 and "has no default route for IPv6" in said, said

    spoiled.ssh("mv /usr/bin/gzip /root")
    checkout.workers, checkout.settings = [good.listed("good")], {}
    status, said = checkout.deploy()
    assert status != 0 and "spoiled: the programs gzip are missing" in said, said
    assert "--limit" not in said, "the workers cannot continue without the only master"
    assert good.ssh("ls -d /etc/kubernetes /etc/sysctl.d/90-k8sfromscratch.conf; true") == ""
