"""Parses the kernel's files about disks and interfaces."""

from pathlib import Path

from k8sfromscratch.linux.cgroup_usage import DiskUsage, _read_disks_v1, _read_disks_v2
from k8sfromscratch.linux.interface_usage import read_interfaces


def test_disks_of_both_versions_are_read(tmp_path: Path) -> None:
    """The kernel counts only operations on real disks, which a test cannot cause everywhere."""
    (tmp_path / "io.stat").write_text("8:0 rbytes=4096 wbytes=8192 rios=1 wios=2 dbytes=0 dios=0\n")
    (tmp_path / "blkio.throttle.io_serviced_recursive").write_text("8:0 Read 1\n8:0 Write 2\n8:0 Total 3\nTotal 3\n")
    (tmp_path / "blkio.throttle.io_service_bytes_recursive").write_text("8:0 Read 4096\n8:0 Write 8192\nTotal 12288\n")
    expected = {"8:0": DiskUsage(reads=1, writes=2, read_bytes=4096, written_bytes=8192)}
    assert _read_disks_v2(str(tmp_path)) == expected
    assert _read_disks_v1(str(tmp_path)) == expected


def test_interfaces_of_a_process_are_read() -> None:
    interfaces = read_interfaces()
    assert "lo" not in interfaces
    assert all(interface.received_bytes >= interface.received_packets for interface in interfaces.values())
    assert read_interfaces(-1) == {}
