"""The host's kernel gets what machines that are containers need. `tests/vm/test_vm_ordinary_host.py` has a real one."""

import pytest

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import MissingTool
from k8sfromscratch.provisioning.providers import host_kernel, seed
from k8sfromscratch.provisioning.providers.nspawn import cgroups
from tests.support.checks.error_codes import naming


@pytest.fixture
def loadable(tmp_path, monkeypatch):
    """The modules that the kernel has. None is loaded yet."""
    modules = {*host_kernel.SIGNS, "nf_tables", "wireguard"}

    def load(argv):
        if argv[-1] in modules:
            (tmp_path / argv[-1]).mkdir(exist_ok=True)
            (tmp_path / argv[-1] / "bridge-nf-call-iptables").write_text("1")

    monkeypatch.setattr(host_kernel, "attempt", load)
    monkeypatch.setattr(host_kernel, "SIGNS", {name: tmp_path / name for name in host_kernel.SIGNS})
    monkeypatch.setattr(host_kernel, "BRIDGE_FILTER", tmp_path / "br_netfilter")
    monkeypatch.setattr(host_kernel, "INOTIFY_MINIMA", {})
    return modules


def test_all_modules_are_loaded_and_the_bridges_of_the_host_stay_unfiltered(loadable, tmp_path):
    host_kernel.prepare("wireguard")
    assert {path.name for path in tmp_path.iterdir()} >= loadable
    setting = tmp_path / "br_netfilter/bridge-nf-call-iptables"
    assert setting.read_text() == "0"
    setting.write_text("1")  # for example, by Docker
    host_kernel.prepare("vxlan")
    assert setting.read_text() == "1"


def test_a_module_that_the_kernel_lacks_is_named(loadable):
    loadable.remove("vxlan")
    with pytest.raises(MissingTool, match=naming(Code.KERNEL_FEATURE_MISSING, "modprobe vxlan")):
        host_kernel.prepare("vxlan")


def test_with_cgroup_v2_the_root_of_the_machine_has_its_limit(tmp_path, monkeypatch):
    monkeypatch.setattr(cgroups, "list_controllers", lambda: {"memory": (tmp_path, True)})
    (tmp_path / "machine/payload").mkdir(parents=True)
    (tmp_path / "machine/memory.max").write_text("2147483648\n")
    assert not cgroups.show_memory_limit("machine")
    (tmp_path / "machine/payload/memory.max").write_text("max\n")
    assert cgroups.show_memory_limit("machine")
    assert (tmp_path / "machine/payload/memory.max").read_text() == "2147483648\n"


@pytest.mark.parametrize("server", ["fe80::1%3", "FE80::1", "fd00::1%eth0", "0.0.0.0", "::", "0:0::1", "dns.example"])
def test_name_servers_that_only_this_host_can_use_are_omitted(tmp_path, server):
    (tmp_path / "resolv.conf").write_text(f"nameserver {server}\nnameserver 192.0.2.1\nnameserver ::1:53\n")
    assert seed.host_name_servers([tmp_path / "resolv.conf"]) == "nameserver 192.0.2.1\nnameserver ::1:53\n"
