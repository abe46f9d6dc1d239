"""`vagrant up` with a box that is built here: pyinfra reaches the machine through the inventory, and everything is
removed afterwards.
"""

import json
import os
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.model.decisions.local_volumes import DIRECTORY as VOLUMES
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.providers.libvirt.box import POOL, Box, add
from tests.support.programs import libvirtd
from tests.support.programs.libvirtd import virsh

pytestmark = [pytest.mark.vm, pytest.mark.timeout(1800)]

PREFIX = "kfsvm"
"""Name and address ranges of the tests' objects, which do not conflict with a lab on the same host."""
OURS = (PREFIX, POOL, "vagrant")
"""Prefixes of the objects that Vagrant may create in libvirt."""


@pytest.fixture(scope="module")
def environment(
    built_box: Box, needs: Callable[..., None], tmp_path_factory: pytest.TempPathFactory
) -> Iterator[dict[str, str]]:
    """Vagrant with separate home and state directories and the box. Afterwards libvirt has its previous state."""
    needs("vagrant", "libvirtd", "virsh", root=True)
    directory = tmp_path_factory.mktemp("vagrant")
    # libvirt runs QEMU as another user, which must read the box's kernel. Only root can read pytest's directories.
    with (
        tempfile.TemporaryDirectory(prefix="k8sfromscratch-vagrant-", dir="/var/tmp") as home,
        libvirtd.running(directory),
    ):
        Path(home).chmod(0o755)
        before = libvirtd.things(*OURS)
        given = {
            **{name: value for name, value in os.environ.items() if not name.startswith("LAB_")},
            "VAGRANT_HOME": home,
            "VAGRANT_DOTFILE_PATH": str(directory / "state"),
            "VAGRANT_CHECKPOINT_DISABLE": "1",
            # Only machines. The nightly run also deploys a cluster on Vagrant's machines.
            "KFS_VAGRANT_HOOKS": "off",
            "LAB_BOX": built_box.name,
            "LAB_DRIVER": "qemu",
            "LAB_NAME": PREFIX,
            "LAB_WORKERS": "0",
            "LAB_MEMORY_MB": "1024",
            "LAB_CPUS": "1",
            "LAB_MACHINE_CIDR": "10.88.77.0/24",
            "LAB_MANAGEMENT_CIDR": "10.88.78.0/24",
        }
        add(given)
        try:
            yield given
        finally:
            vagrant(given | {"LAB_WORKERS": "1"}, "destroy", "-f", check=False)  # also of an interrupted test
            _remove_box_disk(built_box, before)
        assert libvirtd.things(*OURS) == before


def _remove_box_disk(box: Box, before: dict[str, set[str]]) -> None:
    """Removes the box's disk from libvirt's pool, where Vagrant keeps it for further machines, and the pool if the test
    created it. Other new objects stay, because the host's user may have created them meanwhile.
    """
    now = libvirtd.things(*OURS)
    for volume in now["volumes"] - before["volumes"]:
        if volume.startswith(f"{POOL}/{box.name}"):
            virsh("vol-delete", "--pool", POOL, volume.partition("/")[2])
    if POOL in now["pools"] - before["pools"]:
        virsh("pool-destroy", POOL)
        virsh("pool-undefine", POOL)


def vagrant(environment: dict[str, str], *words: str, check: bool = True) -> str:
    done = subprocess.run(
        ["vagrant", *words],
        cwd=ROOT,
        env=environment,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=900,
        check=False,
    )
    if check and done.returncode != 0:
        pytest.fail(
            f"vagrant {' '.join(words)} ended with {done.returncode}:\n{done.stderr}{done.stdout}", pytrace=False
        )
    return done.stdout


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
