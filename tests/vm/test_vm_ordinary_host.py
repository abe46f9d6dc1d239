"""README's `make lab` and its first pod, as root on a host with a stock kernel, systemd, cgroup v2 and firewalld."""

import re
import shlex

import pytest

from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.system import MODULES
from tests.vm import ordinary_host, qemu

pytestmark = [pytest.mark.vm, pytest.mark.timeout(7200)]

SETTINGS = "LAB_WORKERS=1 LAB_TIMEOUT_FACTOR=10"
KUBECTL = "kubectl --kubeconfig .lab/admin.kubeconfig"
HOST_MB = 8192
TRACES = "firewall-cmd --get-active-zones; ls /etc/firewalld/zones /sys/fs/cgroup /sys/class/net"


def enter(host, commands):
    script = f"export {SETTINGS}; cd {ordinary_host.CHECKOUT}\n{commands}"
    return host.ssh(f"{shlex.join(('bash', '-ec', script))} 2>&1", timeout_s=3000)


def check_cluster(host):
    memory = enter(host, f"{KUBECTL} get nodes --output=jsonpath={{..capacity.memory}}").split()
    assert memory == ["2Gi"] * 2
    # The machines' packets to other networks pass firewalld's chain for forwarded packets.
    assert enter(host, f"{KUBECTL} exec hello -- nc -w 60 {qemu.HOST_ADDRESS} {host.port}").startswith("SSH-")
    assert "Name:" in enter(host, f"{KUBECTL} exec hello -- nslookup kubernetes.default.svc.cluster.local")


def test_the_lab_works_also_after_a_reboot_of_its_host(needs, tmp_path):
    needs("mke2fs", "qemu-img", "qemu-system-x86_64", "kubectl", root=True)
    create, *blocks = re.findall(r"```sh\n(.*?)```", (ROOT / "README.md").read_text(), re.DOTALL)
    (first_pod,) = (block for block in blocks if "kubectl run hello" in block)
    disk = ordinary_host.build_disk(tmp_path)

    with qemu.running(disk, tmp_path, HOST_MB, ("-smp", "2")) as host:
        assert host.ssh("stat -fc %T /sys/fs/cgroup; firewall-cmd --state").split() == ["cgroup2fs", "running"]
        # firewalld needs these two itself.
        assert {*MODULES} & {*host.ssh("cut -d ' ' -f 1 /proc/modules").split()} == {"nf_conntrack", "nf_tables"}
        assert "The cluster kfs is ready" in enter(host, create)
        assert enter(host, first_pod).endswith("Hello from hello\n")
        check_cluster(host)
        host.ssh("firewall-cmd --reload")
        check_cluster(host)
        host.shut_down()

    with qemu.running(disk, tmp_path, HOST_MB, ("-smp", "2")) as host:
        assert "The cluster kfs is ready" in enter(host, create)
        greet = f"until {KUBECTL} exec hello -- wget -qO- 127.0.0.1; do sleep 5; done"
        assert enter(host, f"timeout 600 sh -c '{greet}'").endswith("Hello from hello\n")
        check_cluster(host)
        assert "kfs-br0" in host.ssh(TRACES)
        enter(host, "make lab-down")
        assert "kfs-" not in host.ssh(TRACES)
