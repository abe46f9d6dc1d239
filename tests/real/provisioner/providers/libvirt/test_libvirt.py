"""The provider with two real libvirt daemons. The disks are empty, so nothing boots: `tests/vm` tests the guests.

libvirt checks each definition against its schema.
"""

import json
import shutil
from argparse import Namespace
from collections.abc import Callable, Iterator
from contextlib import nullcontext
from pathlib import Path
from typing import Any
from unittest.mock import Mock, patch
from xml.etree import ElementTree

import pytest

from k8sfromscratch.provisioning.commands import power
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers import created
from k8sfromscratch.provisioning.providers.libvirt import image as vm_image
from k8sfromscratch.provisioning.providers.libvirt.provider import LibvirtProvider
from k8sfromscratch.provisioning.providers.record import LabRecord, LibvirtRecord
from k8sfromscratch.provisioning.providers.snapshots import operations, quiet
from k8sfromscratch.provisioning.providers.snapshots.catalog import Catalog
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.shell import run
from tests.support.programs.libvirt_hosts import BRIDGE, IMAGES, LibvirtHost, run_host

pytestmark = pytest.mark.timeout(600)

MASTER, POOL = "kfs-master-1", "kfs-machines"
IMAGE_GB = 20
Lab = Callable[..., LibvirtProvider]


class Guestless(LibvirtProvider):
    """Does not wait for an operating system."""

    def _finish_boot(self, *arguments: object) -> None:
        pass


@pytest.fixture(scope="module")
def host(needs: Callable[..., None]) -> Iterator[LibvirtHost]:
    needs("libvirtd", "virsh", "qemu-system-x86_64", root=True)
    with run_host("a") as running:
        yield running


@pytest.fixture(scope="module")
def second(host: LibvirtHost) -> Iterator[LibvirtHost]:
    with run_host("b") as running:
        yield running


@pytest.fixture
def lab(host: LibvirtHost, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Lab]:
    """Returns the provider of a new command for a file with these fields. In the end, the host must be empty."""
    monkeypatch.setattr(vm_image, "CACHE_DIR", tmp_path / "cache")
    run(["qemu-img", "create", "-f", "qcow2", image := tmp_path / "image.qcow2", f"{IMAGE_GB}G"])
    values = {"provider": "libvirt", "libvirt_uri": host.uri, "image": str(image), "driver": "qemu", "workers": 0}
    values |= {"memory_mb": 512, "cpus": 1, "machine_cidr": "198.18.51.0/24"}

    def build(**fields: Any) -> LibvirtProvider:
        spec = ClusterSpec.model_validate(values | fields)
        return Guestless(spec, StateDirectory(tmp_path / spec.name))

    yield build
    build().tear_down()
    assert host.list_objects() == set()


def define(provider: LibvirtProvider) -> LibvirtProvider:
    for machine in provider.spec.machines:
        provider.define(machine)
    return provider


def start(provider: LibvirtProvider) -> LibvirtProvider:
    assert provider.ensure(provider.spec.machines[0])
    return provider


def locate(host: LibvirtHost, volume: str, pool: str = POOL) -> Path:
    return host.directory / IMAGES / pool / volume


def read_size_gb(host: LibvirtHost, volume: str) -> int:
    return vm_image.inspect_disk(locate(host, volume)).size_bytes >> 30


def use_disk(host: LibvirtHost, action: str, volume: str, pool: str = POOL) -> None:
    """`write` stores a pattern, and `read` fails without it."""
    host.run("qemu-io", "-c", f"{action} -P 7 1M 64k", f"/{IMAGES}/{pool}/{volume}")


def with_disk(size_gb: int) -> dict[str, Any]:
    return {"master": {"extra_disks": {"data": {"size_gb": size_gb}}}}


@pytest.mark.parametrize(("disk_gb", "expected_gb"), [(10, IMAGE_GB), (40, 40)])
def test_a_disk_has_its_size_and_never_cuts_the_image_off(
    lab: Lab, host: LibvirtHost, disk_gb: int, expected_gb: int
) -> None:
    define(lab(disk_gb=disk_gb))
    assert read_size_gb(host, "master-1.qcow2") == expected_gb


def test_qemu_passes_each_sync_to_the_hosts_disk(lab: Lab, host: LibvirtHost) -> None:
    start(lab(pools=with_disk(1), ip_families="ipv4,ipv6"))
    disks = json.loads(host.virsh("qemu-monitor-command", MASTER, '{"execute": "query-block"}'))["return"]
    assert [disk["inserted"]["cache"]["no-flush"] for disk in disks] == [False] * 3


def test_a_machine_that_is_off_gets_new_sizes_and_keeps_its_data(lab: Lab, host: LibvirtHost) -> None:
    define(lab(pools=with_disk(1)))
    use_disk(host, "write", "master-1.data.qcow2")
    larger = lab(pools=with_disk(3), disk_gb=30, memory_mb=640, cpus=2, image="/no/longer/there")
    ((_, data),) = larger.list_hosts("master")
    assert data["machine_resize"].startswith("cpus from 1 to 2, memory_mb from 512 to 640, disk_gb from 10 to 30, ")
    define(larger)
    assert [read_size_gb(host, f"master-1{disk}.qcow2") for disk in ("", ".data")] == [30, 3]
    use_disk(host, "read", "master-1.data.qcow2")
    domain = ElementTree.fromstring(host.virsh("dumpxml", MASTER))
    assert (domain.findtext("vcpu"), domain.findtext("memory")) == ("2", str(640 << 10))
    assert "machine_resize" not in larger.list_hosts("master")[0][1]
    with pytest.raises(ProvisioningError, match="cannot shrink"):
        start(lab(pools=with_disk(3)))


@pytest.mark.parametrize("command", ["suspend", "managedsave"])
def test_a_suspended_machine_continues_with_its_old_size(lab: Lab, host: LibvirtHost, command: str) -> None:
    start(lab())
    host.virsh(command, MASTER)
    assert lab().names() == {"master-1": False}
    larger = start(lab(memory_mb=640))
    assert larger.names() == {"master-1": True}
    assert larger.describe_resize(larger.spec.machines[0]) == "memory_mb from 512 to 640"


@pytest.mark.parametrize("command", ["suspend", "managedsave", "snapshot-create-as"])
def test_a_machine_can_be_removed_in_any_state(lab: Lab, host: LibvirtHost, command: str) -> None:
    start(lab())
    host.virsh(command, MASTER)
    lab().remove("master-1")
    assert not [name for name in host.list_objects() if "master" in name]


@pytest.mark.parametrize("pool", [{"firmware": "uefi"}, {"architecture": "arm64"}])
def test_machines_with_uefi_start(lab: Lab, host: LibvirtHost, pool: dict[str, str]) -> None:
    start(lab(pools={"master": pool}))
    assert "pflash" in host.virsh("dumpxml", MASTER)


@pytest.mark.parametrize("autostart", [False, True])
def test_machines_can_start_with_their_host(lab: Lab, host: LibvirtHost, autostart: bool) -> None:
    start(lab(autostart=autostart))
    host.power_off()
    host.boot()
    assert lab().names() == {"master-1": autostart}


def test_the_users_changes_and_disks_remain(lab: Lab, host: LibvirtHost) -> None:
    define(lab())
    host.virsh("desc", MASTER, "mine")
    define(lab())
    assert host.virsh("desc", MASTER).strip() == "mine"
    host.virsh("vol-create-as", POOL, "master-1.mine.qcow2", "1M")
    host.virsh("attach-disk", MASTER, f"/{IMAGES}/{POOL}/master-1.mine.qcow2", "vdz", "--config")
    with pytest.raises(ProvisioningError, match=r"it would lose the disk .*mine"):
        lab(cpus=2).check_changes()
    lab().tear_down()
    assert host.list_objects() == {f"pool/{POOL}", "master-1.mine.qcow2"}
    host.virsh("vol-delete", "master-1.mine.qcow2", POOL)
    define(lab())


@pytest.mark.parametrize(
    ("prefix", "name", "xml"),
    [
        ("", MASTER, "<domain type='qemu'>{}<memory>9999</memory><os><type>hvm</type></os></domain>"),
        ("net-", POOL, "<network>{}</network>"),
        ("pool-", POOL, "<pool type='dir'>{}<target><path>/run/theirs</path></target></pool>"),
    ],
    ids=["domain", "network", "pool"],
)
def test_objects_of_others_are_refused_and_remain(
    lab: Lab, host: LibvirtHost, tmp_path: Path, prefix: str, name: str, xml: str
) -> None:
    (file := tmp_path / "theirs.xml").write_text(xml.format(f"<name>{name}</name>"))
    host.virsh(f"{prefix}define", file)
    before = host.list_objects()
    with pytest.raises(ProvisioningError, match="set another `name`"):
        start(lab())
    assert not lab().has_state()
    if prefix != "pool-":
        lab().recover()
    lab().tear_down()
    assert host.list_objects() == before
    host.virsh(f"{prefix}undefine", name)


def test_an_unreachable_host_keeps_its_machines(lab: Lab, host: LibvirtHost, second: LibvirtHost) -> None:
    fields = {"masters": 3, "libvirt_bridge": BRIDGE, "pools": {"far": {"libvirt_uri": second.uri}}}
    define(lab(**fields))
    assert second.virsh("list", "--all", "--name").split() == ["kfs-far-1", "kfs-master-2"]
    second.power_off()
    provider = start(lab(**fields))
    assert provider.names() == {"master-1": True, "master-2": False, "master-3": False, "far-1": False}
    for command in (provider.tear_down, lambda: provider.remove("far-1"), lambda: provider.is_running("far-1")):
        with pytest.raises(ProvisioningError, match=r"libvirt does not respond at .*b\.sock"):
            command()
    assert len(provider.list_existing()) == 4
    provider.forget_unreachable()
    provider.tear_down()
    second.boot()
    lab(**fields).recover()
    lab().tear_down()
    assert second.list_objects() == set()


def test_an_unreachable_host_does_not_keep_other_machines_running(
    lab: Lab, host: LibvirtHost, second: LibvirtHost, request: pytest.FixtureRequest
) -> None:
    fields = {"libvirt_bridge": BRIDGE, "pools": {"far": {"libvirt_uri": second.uri}}, "shutdown_grace_s": 0}
    machines = start(define(lab(**fields))).spec.machines
    second.power_off()
    request.addfinalizer(second.boot)
    with (
        patch("k8sfromscratch.provisioning.commands.selection.select"),
        patch("k8sfromscratch.provisioning.runner.lab_cluster.find_machines", return_value=(lab(**fields), machines)),
        patch("k8sfromscratch.provisioning.providers.libvirt.provider.STOP_TIMEOUT_S", 0),
        pytest.raises(ProvisioningError, match="libvirt does not respond"),
    ):
        power.stop(Namespace(name=None, nodes=[], power_off=False))
    assert host.virsh("domstate", MASTER).strip() == "shut off"


def test_a_plan_names_a_missing_bridge(lab: Lab, host: LibvirtHost, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("k8sfromscratch.provisioning.providers.libvirt.site.SYSTEM_URI", host.uri)
    with pytest.raises(ProvisioningError, match="this host has no bridge missing0"):
        lab(libvirt_bridge="missing0").check_changes()


def test_a_host_is_released_with_its_last_machine(lab: Lab, second: LibvirtHost) -> None:
    define(lab(libvirt_bridge=BRIDGE, pools={"far": {"libvirt_uri": second.uri}}))
    lab(libvirt_bridge=BRIDGE).remove("far-1")
    assert second.list_objects() == set()
    assert second.uri not in LabRecord.load(lab().state_directory).model_dump_json()


def test_a_snapshot_does_not_replace_another_lab_of_the_same_name(lab: Lab, tmp_path: Path) -> None:
    define(lab()).check_restore()
    with pytest.raises(ProvisioningError, match="belongs to another lab"):
        LibvirtProvider(lab().spec, StateDirectory(tmp_path / "elsewhere")).check_restore()


def define_as_earlier_release(provider: LibvirtProvider) -> None:
    """Release 0.37.1 marked objects with the lab's name, and its record had no identifier."""
    with LabRecord.locked(provider.state_directory) as record:
        record.libvirt = LibvirtRecord(uri=provider.spec.libvirt_uri, network=POOL, pool=POOL)
    define(provider)


@pytest.mark.parametrize("create", [define, define_as_earlier_release])
def test_another_lab_of_the_same_name_changes_nothing(
    lab: Lab, host: LibvirtHost, tmp_path: Path, create: Callable[[LibvirtProvider], object]
) -> None:
    create(lab())
    use_disk(host, "write", "master-1.qcow2")
    before = (host.list_objects(), host.virsh("dumpxml", MASTER))
    other = Guestless(lab().spec, StateDirectory(tmp_path / "elsewhere"))
    for command in (other.check_changes, other.recover, lambda: start(other)):
        with pytest.raises(ProvisioningError, match="belongs to another lab"):
            command()
    other.tear_down()
    assert (host.list_objects(), host.virsh("dumpxml", MASTER)) == before
    use_disk(host, "read", "master-1.qcow2")
    assert start(lab()).names() == {"master-1": True}


@pytest.mark.parametrize("create", [define, define_as_earlier_release])
def test_an_outdated_record_does_not_lead_to_the_machines_of_a_later_lab(
    lab: Lab, host: LibvirtHost, tmp_path: Path, create: Callable[[LibvirtProvider], object]
) -> None:
    other = Guestless(lab().spec, StateDirectory(tmp_path / "elsewhere"))
    create(other)
    record = LabRecord.load(other.state_directory)
    other.tear_down()
    record.save(other.state_directory)
    start(lab())
    before = host.list_objects()
    with pytest.raises(ProvisioningError, match="belongs to another lab"):
        start(other)
    other.stop(other.spec.machines[0], power_off=True)
    other.tear_down()
    assert host.list_objects() == before
    assert lab().names() == {"master-1": True}


def test_a_lab_keeps_its_machines_if_its_directory_moves_or_is_lost(lab: Lab, tmp_path: Path) -> None:
    state_directory = define(lab()).state_directory
    moved = Guestless(lab().spec, StateDirectory(state_directory.path.rename(tmp_path / "moved")))
    start(moved).stop(moved.spec.machines[0], power_off=True)
    shutil.rmtree(moved.state_directory.path)
    lab().recover()
    assert lab().list_existing() == ["master-1"]


def test_existing_machines_start_without_the_image_of_new_ones(lab: Lab) -> None:
    define(lab())
    assert start(lab(workers=1, image="/no/longer/there")).names() == {"master-1": True}


def test_a_host_that_is_too_small_causes_warnings(lab: Lab) -> None:
    memory, disk = lab(masters=9, memory_mb=1 << 20, pools=with_disk(1 << 16)).list_warnings()
    assert f"for machines with {9 << 20} MB" in memory and "GB for disks that can grow" in disk


def test_an_exported_snapshot_works_in_another_lab(lab: Lab, host: LibvirtHost, tmp_path: Path) -> None:
    store = define(lab(pools=with_disk(1))).get_store()
    for volume in (volumes := ("master-1.qcow2", "master-1.data.qcow2")):
        use_disk(host, "write", volume)
    store.save("master-1", tmp_path / "saved")
    lab().tear_down()
    other = lab(name="other", pools=with_disk(1), image="/no/longer/there", disk_gb=30)
    for part in store.export_parts(tmp_path / "saved"):
        other.get_store().import_part(tmp_path / "imported", *part)
    other.get_store().restore("master-1", tmp_path / "imported")
    start(other).stop(other.spec.machines[0], power_off=True)
    for volume in volumes:
        use_disk(host, "read", volume, "other-machines")
    other.tear_down()
    run(
        [
            "qemu-img",
            "rebase",
            "-u",
            "-F",
            "qcow2",
            "-b",
            tmp_path / "image.qcow2",
            tmp_path / "saved/volumes" / volumes[0],
        ]
    )
    with pytest.raises(ProvisioningError, match="refer to files outside of it"):
        store.check(tmp_path / "saved")


@pytest.mark.parametrize("firmware", ["bios", "uefi"])
def test_only_the_same_machine_continues_with_its_memory(
    lab: Lab, host: LibvirtHost, tmp_path: Path, caplog: pytest.LogCaptureFixture, firmware: str
) -> None:
    def restore(memory_mb: int) -> list[str]:
        (provider := lab(firmware=firmware, memory_mb=memory_mb)).tear_down()
        created.save(provider.directory, provider.spec.machines[0])
        provider.get_store().restore("master-1", tmp_path / "saved")
        paused = host.virsh("list", "--name", "--persistent", "--state-paused").split()
        assert start(provider).is_running("master-1") and not locate(host, "master-1.memory").exists()
        return paused

    store = start(lab(firmware=firmware)).get_store()
    store.pause("master-1")
    locate(host, "master-1.memory").write_text("left by an interrupted command")
    store.save("master-1", tmp_path / "saved")
    assert start(lab(firmware=firmware)).is_running("master-1") and not locate(host, "master-1.memory").exists()
    assert restore(512) == [MASTER] and "boots" not in caplog.text
    assert restore(640) == [] and "hardware has changed" in caplog.text
    (tmp_path / "saved/memory/master-1.memory").write_text("no state of a machine")
    assert restore(512) == [] and "memory cannot be loaded" in caplog.text


def test_an_interrupted_snapshot_can_be_repeated(lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(operations, "provider_for", Guestless)
    monkeypatch.setattr(quiet, "_open_shell", lambda *_: nullcontext(Mock()))
    provider, catalog = start(lab()), Catalog(tmp_path / "snapshots")
    (provider.state_directory.path / "pki").mkdir(exist_ok=True)
    for file in (operations.KUBECONFIG, operations.CLUSTER_FILE):
        (provider.state_directory.path / file).touch()
    with patch.object(Catalog, "finish", side_effect=KeyboardInterrupt), pytest.raises(KeyboardInterrupt):
        operations.save(provider, catalog, "a")
    assert (operations.save(lab(), catalog, "a").directory / "memory/master-1.memory").exists()
    assert lab().names() == {"master-1": True}


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"image": "/no/such.qcow2"}, "No such file"),
        ({"image": __file__}, "unknown disk format"),
        ({"driver": "kvm", "pools": {"master": {"architecture": "arm64"}}}, "for master-1|cannot run master-1"),
    ],
)
def test_a_plan_refuses_machines_that_cannot_be_created(lab: Lab, fields: dict[str, Any], message: str) -> None:
    with pytest.raises(ProvisioningError, match=message):
        lab(**fields).check_changes()


def test_a_lab_whose_host_never_responded_can_be_given_up(lab: Lab) -> None:
    provider = lab(libvirt_uri="qemu+unix:///system?socket=/mistyped")
    with pytest.raises(ProvisioningError, match="does not respond"):
        provider.recover()
    provider.forget_unreachable()
    provider.recover()
    assert provider.list_existing() == []
    provider.tear_down()
