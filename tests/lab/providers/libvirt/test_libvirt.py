"""The libvirt provider with a replacement for the bindings: objects of others are rejected and remain, and a lab can be
removed after any interruption.

`tests/e2e/vm/test_vm_libvirt.py` tests it with a real libvirt.
"""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from k8sfromscratch.lab.providers.libvirt import host as libvirt_host
from k8sfromscratch.lab.providers.libvirt.host import Host, Pool, render
from k8sfromscratch.lab.providers.libvirt.image import VmImage
from k8sfromscratch.lab.providers.libvirt.provider import LibvirtProvider
from k8sfromscratch.lab.record import LabRecord, LibvirtRecord, MachineRecord
from k8sfromscratch.lab.spec import ClusterSpec
from k8sfromscratch.provisioning.cluster.home import ClusterHome
from k8sfromscratch.provisioning.errors import CommandFailed, LabError

ABSENT, INACTIVE = 1, 2


class Refused(Exception):
    """Replaces libvirtError."""

    def __init__(self, code: int, said: str) -> None:
        super().__init__(said)
        self.code = code

    def get_error_code(self) -> int:
        return self.code


class Thing:
    """A domain, network or storage pool in `kept`."""

    def __init__(self, kept: dict[str, "Thing"], xml: str) -> None:
        named = re.search("<name>(.+?)</name>", xml)
        assert named is not None
        self.kept, self.xml, self.called, self.active, self.content = kept, xml, named[1], False, set[str]()
        self.scheduler: dict[str, int] = {"cpu_shares": 1024}
        kept[self.called] = self

    def XMLDesc(self, _flags: int = 0) -> str:
        return self.xml

    def schedulerParameters(self) -> dict[str, int]:
        return self.scheduler

    def setSchedulerParameters(self, values: dict[str, int]) -> None:
        self.scheduler |= values

    def isActive(self) -> bool:
        return self.active

    def build(self, _flags: int) -> None:
        pass

    def create(self, _flags: int = 0) -> None:
        self.active = True

    def destroy(self) -> None:
        self.active = False

    def undefine(self) -> None:
        del self.kept[self.called]

    # -- methods of pools

    def _running(self) -> None:
        if not self.active:
            raise Refused(INACTIVE, f"storage pool '{self.called}' is not active")

    def refresh(self, _flags: int) -> None:
        self._running()

    def listVolumes(self) -> list[str]:
        self._running()
        return sorted(self.content)

    def delete(self, _flags: int) -> None:
        assert not self.content, "its directory must be empty"

    def storageVolLookupByName(self, name: str) -> Any:
        self._running()
        if name not in self.content:
            raise Refused(ABSENT, f"no volume {name}")
        return SimpleNamespace(delete=lambda _flags: self.content.remove(name), path=lambda: f"/pool/{name}")


class Libvirt:
    """Replaces the bindings and their connection."""

    VIR_ERR_NO_DOMAIN = VIR_ERR_NO_NETWORK = VIR_ERR_NO_STORAGE_POOL = VIR_ERR_NO_STORAGE_VOL = ABSENT
    libvirtError = Refused

    def __init__(self) -> None:
        self.domains: dict[str, Thing] = {}
        self.networks: dict[str, Thing] = {}
        self.pools: dict[str, Thing] = {}
        self.lookupByName = self._finder(self.domains)
        self.networkLookupByName = self._finder(self.networks)
        self.storagePoolLookupByName = self._finder(self.pools)

    def open(self, _uri: str) -> "Libvirt":
        return self

    def registerErrorHandler(self, _handler: Any, _context: Any) -> None:
        pass

    @staticmethod
    def _finder(kept: dict[str, Thing]) -> Callable[[str], Thing]:
        def look_up(name: str) -> Thing:
            if name not in kept:
                raise Refused(ABSENT, f"no {name}")
            return kept[name]

        return look_up

    def defineXML(self, xml: str) -> Thing:
        return Thing(self.domains, xml)

    def networkDefineXML(self, xml: str) -> Thing:
        return Thing(self.networks, xml)

    def storagePoolDefineXML(self, xml: str, _flags: int) -> Thing:
        return Thing(self.pools, xml)


@pytest.fixture
def there(monkeypatch: pytest.MonkeyPatch) -> Libvirt:
    libvirt = Libvirt()
    monkeypatch.setattr(libvirt_host, "_bindings", lambda: libvirt)
    monkeypatch.setattr(libvirt_host, "_run_in_thread", lambda work: work())
    return libvirt


@pytest.fixture
def record(monkeypatch: pytest.MonkeyPatch) -> LabRecord:
    kept = LabRecord()

    @contextmanager
    def locked(_class: type[LabRecord], _home: ClusterHome) -> Iterator[LabRecord]:
        yield kept

    monkeypatch.setattr(LabRecord, "load", lambda _home: kept.model_copy(deep=True))
    monkeypatch.setattr(LabRecord, "locked", classmethod(locked))
    return kept


def domain(name: str, lab: str = "") -> str:
    made_by = f'<metadata><lab xmlns="{libvirt_host.NAMESPACE}">{lab}</lab></metadata>' if lab else ""
    return f"<domain><name>{name}</name>{made_by}</domain>"


def network(name: str, lab: str) -> str:
    return render("network", network=name, lab=lab, bridge="kfs-br0", gateway="10.89.0.1", prefix_length=24)


def deployed(there: Libvirt, record: LabRecord) -> LibvirtProvider:
    """A lab `kfs` with one machine."""
    provider = LibvirtProvider(ClusterSpec(provider="libvirt", workers=0), ClusterHome.of_lab())
    record.libvirt = LibvirtRecord(uri="qemu:///system", network="kfs-machines", pool="kfs-machines")
    record.machines["master-1"] = MachineRecord(root="kfs-master-1")
    host = Host("qemu:///system")
    host.ensure("network", "kfs-machines", "kfs", network("kfs-machines", "kfs"))
    Pool(host, "kfs-machines").ensure("/var/lib/libvirt/images/kfs-machines")
    there.pools["kfs-machines"].content.update(("disk-1", "master-1.qcow2", "master-1.seed"))
    host.ensure("domain", "kfs-master-1", "kfs", domain("kfs-master-1", "kfs"))
    return provider


def test_everything_that_was_created_is_removed(there: Libvirt, record: LabRecord) -> None:
    deployed(there, record).tear_down()
    assert (there.domains, there.networks, there.pools) == ({}, {}, {})
    assert record.machines == {} and record.libvirt is None


def test_a_lab_can_be_removed_after_a_restart_of_the_host(there: Libvirt, record: LabRecord) -> None:
    """After a restart, libvirt does not start the pool, and a stopped pool removes nothing."""
    provider = deployed(there, record)
    for thing in (*there.domains.values(), *there.networks.values(), *there.pools.values()):
        thing.active = False
    with pytest.raises(CommandFailed, match="is not active"):
        Pool(Host("qemu:///system"), "kfs-machines").remove_volume("disk-1")
    provider.tear_down()
    assert (there.domains, there.networks, there.pools) == ({}, {}, {})


def test_a_surplus_machine_can_be_removed_after_a_restart_of_the_host(there: Libvirt, record: LabRecord) -> None:
    provider = deployed(there, record)
    there.pools["kfs-machines"].active = False
    provider.remove("master-1")
    assert there.domains == {} and there.pools["kfs-machines"].content == {"disk-1"}


def test_objects_of_others_are_rejected_and_remain(there: Libvirt, record: LabRecord) -> None:
    """They are in the record, because entries are written before the object is created."""
    provider = deployed(there, record)
    there.domains["kfs-master-1"].xml = domain("kfs-master-1")
    there.networks["kfs-machines"].xml = network("kfs-machines", "another")
    with pytest.raises(
        LabError, match="a domain 'kfs-master-1' that this lab did not create: remove it, or set another `name`"
    ):
        Host("qemu:///system").ensure("domain", "kfs-master-1", "kfs", domain("kfs-master-1", "kfs"))
    with pytest.raises(LabError, match="a network 'kfs-machines' that this lab did not create"):
        Host("qemu:///system").ensure("network", "kfs-machines", "kfs", network("kfs-machines", "kfs"))
    provider.tear_down()
    assert there.domains["kfs-master-1"].active and there.networks["kfs-machines"].active
    assert there.pools == {}


def test_a_pool_in_another_directory_is_rejected_before_it_is_recorded(
    home: ClusterHome, there: Libvirt, record: LabRecord, tmp_path: Path
) -> None:
    Thing(there.pools, "<pool type='dir'><name>kfs-machines</name><target><path>/srv/theirs</path></target></pool>")
    provider = LibvirtProvider(ClusterSpec(provider="libvirt"), home)
    with pytest.raises(
        LabError,
        match=(
            r"a storage pool 'kfs-machines' in /srv/theirs, not in /var/lib/libvirt/images/kfs-machines: .* set"
            r" another `name`"
        ),
    ):
        provider._ensure_shared(VmImage("tag", tmp_path / "disk"))
    assert record == LabRecord()


def test_the_labs_own_pool_is_recognized(there: Libvirt, record: LabRecord) -> None:
    deployed(there, record)
    pool = Pool(Host("qemu:///system"), "kfs-machines")
    pool.check("/var/lib/libvirt//images/kfs-machines/")
    with pytest.raises(LabError, match="kfs-machines"):
        pool.check("/var/lib/libvirt/images/other")


@pytest.mark.parametrize("uri", ["qemu:///session", "qemu+unix:///session?socket=/run/user/1000/libvirt/sock"])
def test_a_users_libvirt_needs_a_bridge(home: ClusterHome, record: LabRecord, uri: str) -> None:
    with pytest.raises(LabError, match="cannot create networks: set `libvirt_bridge` to an existing bridge"):
        LibvirtProvider(ClusterSpec(provider="libvirt", libvirt_uri=uri), home).prepare()


def test_a_master_gets_more_processor_time_if_libvirt_supports_it(there: Libvirt, record: LabRecord) -> None:
    deployed(there, record)
    host = Host("qemu:///system")
    host.multiply_processor_weight("kfs-master-1", 8)
    assert there.domains["kfs-master-1"].scheduler == {"cpu_shares": 8192}
    there.domains["kfs-master-1"].scheduler = {}
    host.multiply_processor_weight("kfs-master-1", 8)
    assert there.domains["kfs-master-1"].scheduler == {}, "a user's own libvirt has no weights"
