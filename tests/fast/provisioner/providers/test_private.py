"""The lab's files on this host are private unless they are declared public."""

from pathlib import Path

from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.private import protect_lab


def test_readable_files_become_private(state_directory: StateDirectory, tmp_path: Path) -> None:
    private = ("machines/master-1/disk.img", "machines/master-1.console", "logs/up-1.log", "not-known-yet")
    unchanged = ("record.json", "shared/file", "machines/master-1/upper/etc/hosts")
    for name in (*private, *unchanged):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
        (tmp_path / name).chmod(0o644)
    (tmp_path / "link").symlink_to("record.json")
    protect_lab(state_directory)
    modes = {name: (tmp_path / name).stat().st_mode & 0o777 for name in (*private, *unchanged, "machines")}
    assert modes == {**dict.fromkeys(private, 0o600), **dict.fromkeys(unchanged, 0o644), "machines": 0o700}
