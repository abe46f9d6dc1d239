"""`vagrant up` with a box that is built here: pyinfra reaches the machine through the inventory, and everything is
removed afterwards.
"""

import json
import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.model.decisions.local_volumes import DIRECTORY as VOLUMES
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.providers.libvirt.box import Box
from tests.support.programs import libvirtd
from tests.support.vm.vagrant import OURS, PREFIX, environment, vagrant

__all__ = ["environment"]


pytestmark = [pytest.mark.vm, pytest.mark.timeout(1800)]


def test_up_reach_destroy(
    environment: dict[str, str], pyinfra: Callable[..., str], built_box: Box, tmp_path: Path
) -> None:
    """Two processes start the machines. Both need the same networks, which do not exist yet."""
    before, environment = libvirtd.things(*OURS), environment | {"LAB_WORKERS": "1"}
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda name: vagrant(environment, "up", name, "--provider=libvirt"), ("master-1", "worker-1")))
    assert libvirtd.things(*OURS)["domains"] - before["domains"] == {f"{PREFIX}-master-1", f"{PREFIX}-worker-1"}

    hostname = pyinfra("inventories/vagrant.py", "fact", "server.Hostname", environment=environment)
    assert '"master-1"' in hostname
    addresses = pyinfra("inventories/vagrant.py", "exec", "--", "ip -4 -brief address", environment=environment)
    assert "10.88.77.11/24" in addresses
    # Through sudo, like the roles.
    assert "uid=0(root)" in pyinfra("inventories/vagrant.py", "exec", "--", "id", environment=environment)

    vagrant(environment, "destroy", "-f")
    left = libvirtd.things(*OURS)
    assert {kind: left[kind] - before[kind] for kind in ("domains", "networks")} == {
        "domains": set(),
        "networks": set(),
    }
    # The machine's disk is removed. Vagrant keeps the box's disk for further machines.
    assert {volume for volume in left["volumes"] - before["volumes"] if built_box.name not in volume} == set()


def test_a_machine_keeps_its_volumes_through_vagrants_commands(environment: dict[str, str]) -> None:
    def describe(size_gb: int) -> dict[str, str]:
        disks = {"data": {"size_gb": size_gb, "use": "local-volumes"}}
        pool = {"memory_mb": size_gb << 10, "disk_gb": 10 + size_gb, "extra_disks": disks}
        return environment | {"LAB_POOLS": json.dumps({"db": pool})}

    def ssh(command: str) -> list[str]:
        return vagrant(large, "ssh", "db-1", "--no-tty", "--command", command).split()

    small, large = describe(1), describe(2)
    try:
        vagrant(small, "up", "db-1")
        ssh(f"echo kept | sudo tee {VOLUMES}/file")
        vagrant(large, "reload", "db-1")
        sizes_kb = ssh(f"awk '/MemTotal/ {{print $2}}' /proc/meminfo; df --output=size / {VOLUMES} | tail -2")
        assert [round(int(each) / 2**20) for each in sizes_kb] == [2, 12, 2]
        vagrant(large, "suspend", "db-1")
        vagrant(large, "resume", "db-1")
        hardware_s, system_s = map(int, ssh("cat /sys/class/rtc/rtc0/since_epoch; date +%s"))
        assert hardware_s - system_s <= 3
        vagrant(large, "halt", "db-1")
        with pytest.raises(pytest.fail.Exception, match="cannot shrink"):
            vagrant(small, "up", "db-1")
        vagrant(large, "up", "db-1")
        assert ssh(f"cat {VOLUMES}/file") == ["kept"]
    finally:
        vagrant(environment, "destroy", "-f", "db-1")  # the configuration no longer has its pool
    assert not [name for names in libvirtd.things(*OURS).values() for name in names if "db-1" in name]


@pytest.mark.parametrize(
    ("variable", "value", "said"),
    [
        ("LAB_DRIVER", "xen", "(got 'xen', from LAB_DRIVER)"),
        ("LAB_WORKERS", "many", "(got 'many', from LAB_WORKERS)"),
        ("LAB_MEMORY_MB", "64", "(got '64', from LAB_MEMORY_MB)"),
        ("LAB_MACHINE_CIDR", "10.88.77/24", "(got '10.88.77/24', from LAB_MACHINE_CIDR)"),
    ],
)
def test_an_invalid_value_is_rejected(environment: dict[str, str], variable: str, value: str, said: str) -> None:
    done = subprocess.run(
        ["vagrant", "status"],
        cwd=ROOT,
        env={**environment, variable: value},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert done.returncode != 0
    assert said in done.stderr + done.stdout
