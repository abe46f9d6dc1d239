"""Seeds that configure a copy of the image as a machine: the same files for containers and virtual machines, for the
latter as a tar archive.
"""

import io
import tarfile
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.providers import seed


def test_the_archive_is_reproducible_and_consists_of_complete_sectors() -> None:
    contents = {"etc/hostname": (0o644, "a\n"), "root/.ssh/authorized_keys": (0o600, "key\n")}
    data = seed.archive(contents)
    assert len(data) % 512 == 0 and data == seed.archive(dict(reversed(contents.items())))
    with tarfile.open(fileobj=io.BytesIO(data + bytes(4096))) as tar:  # the disk is larger than the archive
        assert {entry.name: (entry.mode, entry.uid) for entry in tar} == {
            "etc/hostname": (0o644, 0),
            "root/.ssh/authorized_keys": (0o600, 0),
        }


@pytest.mark.parametrize(
    ("texts", "servers"),
    [
        (("search example.org\nnameserver 127.0.0.1\nnameserver\t192.0.2.1\nnameserver\n",), "nameserver 192.0.2.1\n"),
        (
            ("nameserver 127.0.0.53\noptions edns0\n", "nameserver 192.0.2.2\nnameserver 192.0.2.3\n"),
            "nameserver 192.0.2.2\nnameserver 192.0.2.3\n",
        ),
        (("nameserver ::1\n",), ""),
        ((), ""),
    ],
    ids=["some listen on loopback", "systemd-resolved", "only loopback", "no file"],
)
def test_only_name_servers_that_a_machine_can_reach_are_used(
    tmp_path: Path, texts: tuple[str, ...], servers: str
) -> None:
    files = [tmp_path / "resolv.conf", tmp_path / "resolved.conf"]
    for file, text in zip(files, texts, strict=False):
        file.write_text(text)
    assert seed.host_name_servers(files) == servers
