"""`apply` removes what has left the file only with `--prune`, `--yes`, or an answer on the terminal."""

import io
import json
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.cli.main import build_parser
from k8sfromscratch.provisioning import paths
from k8sfromscratch.provisioning.commands.own import OwnCluster
from k8sfromscratch.provisioning.runner.run import Outcome

FILE = "name: mine\nmasters: [{name: m, address: 192.0.2.1}]\n"
EARLIER = FILE + "workers: [{name: w, address: 192.0.2.2}]\n"
REMOVALS = ["machine w", "volume pv-1 of the claim shop/data on w"]


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


@pytest.mark.parametrize(
    ("words", "stdin", "runs", "status"),
    [
        ([], io.StringIO("y\n"), [False], 3),
        ([], Terminal("\n"), [False], 3),
        ([], Terminal("y\n"), [False, True], 0),
        (["--prune"], io.StringIO(), [True], 0),
        (["--yes"], io.StringIO(), [True], 0),
        (["--yes", "--limit=m"], Terminal("y\n"), [False], 0),
    ],
)
def test_removals_need_a_confirmation(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    words: list[str],
    stdin: io.StringIO,
    runs: list[bool],
    status: int,
) -> None:
    pruned: list[bool] = []

    def deploy(_cluster: OwnCluster, _pyinfra: Any, data: dict[str, Any]) -> Outcome:
        pruned.append(data["prune"])
        assert data["discard_volumes"] == (len(pruned) == 2), "only an answer to the question includes the volume"
        return Outcome(0, removals=[] if data["prune"] else REMOVALS)

    state_directory = tmp_path / "clusters" / "mine"
    state_directory.mkdir(parents=True)
    (state_directory / "cluster.yaml").write_text(EARLIER)
    (state_directory / "admin.kubeconfig").touch()
    (tmp_path / "cluster.yaml").write_text(FILE + f"directory: {state_directory}\n")
    monkeypatch.setattr("os.environ", {})
    monkeypatch.setattr("sys.stdin", stdin)
    monkeypatch.setattr(paths, "CLUSTERS_DIR", state_directory.parent)
    monkeypatch.setattr(OwnCluster, "check_host", lambda _cluster: None)
    monkeypatch.setattr(OwnCluster, "_deploy", deploy)

    arguments = build_parser(["cluster"]).parse_args(
        ["cluster", "apply", "--json", f"-f{tmp_path}/cluster.yaml", *words]
    )
    assert (arguments.run_subcommand(arguments), pruned) == (status, runs)
    result = json.loads(capsys.readouterr().out)
    assert (result["succeeded"], result["pending_removals"]) == (status == 0, [] if runs[-1] else REMOVALS)
    assert ((state_directory / "cluster.yaml").read_text() == EARLIER) != runs[-1], (
        "`destroy` still finds a kept machine"
    )
