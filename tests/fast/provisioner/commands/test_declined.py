"""What commands print and leave behind if the user does not agree."""

import json
from contextlib import nullcontext
from datetime import UTC, datetime
from io import StringIO
from pathlib import Path
from types import SimpleNamespace

import pytest

from k8sfromscratch.cli.main import build_parser
from k8sfromscratch.provisioning import paths
from k8sfromscratch.provisioning.commands import rotate
from k8sfromscratch.provisioning.commands.backups import restore
from k8sfromscratch.provisioning.commands.own import OwnCluster
from k8sfromscratch.provisioning.commands.selection import NOT_CONFIRMED
from k8sfromscratch.provisioning.model.cluster_file import RECORDED_HEADER

FILE = "# Mine\nname: mine\nmasters: [{name: m, address: 192.0.2.1}]\n"


@pytest.fixture(autouse=True)
def _empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("os.environ", {"KUBECONFIG": str(tmp_path / "config")})
    monkeypatch.setattr("sys.stdin", StringIO())
    monkeypatch.setattr(paths, "CLUSTERS_DIR", tmp_path / "clusters")
    for check in ("check_deployment", "require_kubeconfig", "require_machines"):
        monkeypatch.setattr(OwnCluster, check, lambda _cluster: None)


def decline(*words: str) -> None:
    arguments = build_parser(["cluster"]).parse_args(["cluster", *words])
    assert arguments.run_subcommand(arguments) == NOT_CONFIRMED


@pytest.mark.parametrize("command", ["rollback", "reboot", "rotate", "destroy"])
def test_the_result_is_json(command: str, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rotate, "read_key_set", lambda _: SimpleNamespace(rotation=None, files={}))
    monkeypatch.setattr(rotate, "select_next_parts", lambda *_: ["certificates"])
    Path("cluster.yaml").write_text(FILE)
    decline(command, "--json")
    assert json.loads(capsys.readouterr().out) == {"name": "mine", "succeeded": False}


@pytest.mark.parametrize("header", ["", f"{RECORDED_HEADER}0123abcd\n"], ids=["written", "recorded"])
def test_restore_leaves_a_file_that_the_user_may_edit(header: str, monkeypatch: pytest.MonkeyPatch) -> None:
    manifest = SimpleNamespace(volumes={}, copies={}, cluster="mine", created=datetime.now(UTC))
    backup = SimpleNamespace(folder=Path("opened"), manifest=manifest)
    backup.folder.mkdir()
    (backup.folder / "cluster.yaml").write_text(header + FILE)
    monkeypatch.setattr(restore, "ask_passphrase", lambda _: {})
    monkeypatch.setattr(restore, "open_backup", lambda *_: nullcontext(backup))
    decline("restore", "first.age")
    assert Path("cluster.yaml").read_text() == FILE
