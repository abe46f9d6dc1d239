"""The commands that mount NFS without the helper mount.nfs."""

from pathlib import Path

from k8sfromscratch.volume_store.nfs import build_mount_commands, explain_failure


def test_the_kernel_gets_the_address_and_each_version_in_turn():
    commands = build_mount_commands("192.0.2.1", "/a b", Path("/mnt"), ["ro"])
    assert commands[0] == ["mount", "-t", "nfs", "-o", "ro,addr=192.0.2.1,vers=4.2", "192.0.2.1:/a b", "/mnt"]
    assert [command[4].rpartition("=")[2] for command in commands] == ["4.2", "4.1", "4.0", "3"]


def test_the_users_version_is_the_only_one():
    (command,) = build_mount_commands("2001:db8::1", "/", Path("/mnt"), ["hard,nfsvers=4.1"])
    assert command[4:6] == ["hard,nfsvers=4.1,addr=2001:db8::1", "[2001:db8::1]:/"]


def test_a_server_with_only_version_3_gets_its_remedy(monkeypatch) -> None:
    monkeypatch.setenv("PATH", "")
    errors = [
        "mount: /mnt: mount(2) system call failed: Protocol not supported.",
        "mount: /mnt: can't read superblock on a:/b.",
    ]
    assert "nolock" in explain_failure(["mount"], errors)
    assert "nolock" not in explain_failure(["mount"], errors[:1])
