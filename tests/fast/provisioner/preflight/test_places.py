"""A machine must be able to store our files, and its systemd must run our units as they are written."""

from ipaddress import ip_network

import pytest

from k8sfromscratch.provisioning.codes import Code, find_codes
from k8sfromscratch.provisioning.connections.machine_facts import parse_facts
from k8sfromscratch.provisioning.preflight.requirements import Requirements, find_unmet_requirements

RANGES = {"pod_cidr": [ip_network("10.244.0.0/16")], "service_cidr": [ip_network("10.96.0.0/16")]}
SUITABLE = ("architecture=x86_64", "systemd=systemd", "memory_kb=4000000")
VENDOR = "unit_override=/usr/lib/systemd/system"


def judge(*lines, group="workers"):
    requirements = Requirements(frozenset([group]), (), RANGES, {})
    return find_unmet_requirements(parse_facts([*SUITABLE, *lines]), requirements, (0, 0))


@pytest.mark.parametrize(
    ("lines", "code", "path"),
    [
        (["directory=/etc/cni/net.d /etc read_only", "directory=/etc /etc read_only"], Code.PATH_UNUSABLE, "/etc"),
        (["directory=/opt/cni/bin /opt/cni no_directory"], Code.PATH_UNUSABLE, "/opt/cni"),
        (["directory=/opt/cni/bin /opt/cni writable", "noexec=/opt/cni"], Code.UNSUPPORTED_SYSTEM, "/opt/cni"),
        (["directory=/var/log/pods /var/log writable", "space=/var/log 4096 9 9 0 0"], Code.DISK_LOW, "/var/log"),
        (["directory=/run /run writable", "space=/run 4096 99999 99999 64 3"], Code.DISK_LOW, "/run"),
        ([f"{VENDOR}/kubelet.service.d/10-kubeadm.conf"], Code.UNIT_OVERRIDDEN, "/10-kubeadm.conf"),
        ([f"{VENDOR}/containerd.service.d/a.conf"], Code.UNIT_OVERRIDDEN, "/a.conf"),
        ([f"{VENDOR}/kube-.service.d/a.conf"], Code.UNIT_OVERRIDDEN, "/a.conf"),
        (["unit_override=/etc/systemd/system/service.d/a.conf"], Code.UNIT_OVERRIDDEN, "/a.conf"),
        (["unit_override=/run/systemd/transient/kubelet.service"], Code.UNIT_OVERRIDDEN, "/transient/"),
    ],
)
def test_the_refusal_names_the_path(lines, code, path):
    (problem,) = judge(*lines)
    assert find_codes(problem) == [code] and path in problem


@pytest.mark.parametrize(
    "lines",
    [
        ["directory=/var/lib/kubelet /var/lib writable", "space=/var/lib 4096 999999 999999 0 0"],  # btrfs
        ["unit_override=/etc/systemd/system/kubelet.service.d/own.conf"],  # the deployment sets it aside
        [f"{VENDOR}/getty@.service.d/a.conf", "unit_override=/run/systemd/transient/other.service"],
        [f"{VENDOR}/containerd.service.d/a.conf", "containerd=/usr/bin/containerd"],  # ours gets another unit
        ["route=0.0.0.0/1 tun0", "route=128.0.0.0/1 tun0"],
    ],
)
def test_what_does_no_harm_is_accepted(lines):
    assert judge(*lines) == []


def test_only_masters_need_the_places_of_the_control_plane():
    lines = ("directory=/var/lib/etcd /var/lib/etcd read_only", f"{VENDOR}/etcd.service.d/a.conf")
    assert judge(*lines) == [] and len(judge(*lines, group="masters")) == 2
