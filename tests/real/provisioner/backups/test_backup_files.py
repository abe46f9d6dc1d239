"""The programs age, tar and etcd read our backups."""

import subprocess
from collections.abc import Callable
from pathlib import Path

from k8sfromscratch.components.backup import archive, etcd_tool
from k8sfromscratch.components.etcd.restore import main as restore_snapshot
from k8sfromscratch.provisioning.backups.opening import open_backup
from tests.support.programs.etcd_process import EtcdProcess
from tests.support.provisioner.backups.fixtures import Source


def test_the_programs_age_and_tar_open_a_backup(source: Source, needs: Callable[..., None]) -> None:
    needs("age")
    packed = subprocess.run(["age", "-d", "-i", source.identity, source.backup], capture_output=True, check=True).stdout
    listed = subprocess.run(["tar", "tz"], input=packed, capture_output=True, check=True).stdout
    assert listed.decode().split() == list(archive.FILES)


def test_a_copy_in_upstreams_etcd_has_the_same_content(
    source: Source, tmp_path: Path, needs: Callable[..., None]
) -> None:
    needs("etcd", "etcdctl")
    with open_backup(source.backup, str(source.identity)) as backup:
        source.etcd.ctl("snapshot", "restore", str(backup.folder / archive.SNAPSHOT), f"--data-dir={tmp_path}/data")
    with EtcdProcess(tmp_path / "data", "--force-new-cluster", upstream=True) as upstream:
        ours, theirs = (etcd_tool.Access([f"http://{etcd.endpoint}"]) for etcd in (source.etcd, upstream))
        assert etcd_tool.read_content(ours)["digest"] == etcd_tool.read_content(theirs)["digest"]
        upstream.ctl("del", "/registry/secrets/default/db")
        assert etcd_tool.read_content(ours)["digest"] != etcd_tool.read_content(theirs)["digest"]
        etcd_tool.save_snapshot(tmp_path / "back.db", theirs.endpoints[0], theirs)
    assert restore_snapshot([str(tmp_path / "back.db"), f"--data-dir={tmp_path}/back"]) == 0
