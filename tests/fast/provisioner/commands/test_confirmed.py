"""What the commands that run a task pass to it and print, if the user agrees or only wants its plan."""

import json
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.cli.main import build_parser
from k8sfromscratch.provisioning import paths
from k8sfromscratch.provisioning.commands.own import OwnCluster
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.plan import Plan
from k8sfromscratch.provisioning.runner.run import Outcome, Pyinfra


@pytest.fixture(autouse=True)
def _cluster_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("os.environ", {"KUBECONFIG": str(tmp_path / "config")})
    monkeypatch.setattr(paths, "CLUSTERS_DIR", tmp_path / "clusters")
    for check in ("check_host", "require_kubeconfig"):
        monkeypatch.setattr(OwnCluster, check, lambda _cluster: None)
    Path("cluster.yaml").write_text("name: mine\nmasters: [{name: m, address: 192.0.2.1}]\n")


def run(command: str) -> int:
    arguments = build_parser(["cluster"]).parse_args(["cluster", *command.split(), "--json", "--yes"])
    return int(arguments.run_subcommand(arguments))


@pytest.mark.parametrize("status", [0, 1])
@pytest.mark.parametrize(
    ("command", "task", "options"),
    [
        ("rollback", "rollback", {}),
        ("reboot m --update", "reboot", {"nodes": ["m"], "update": True}),
        ("volume move data", "move_volume", {"claim": "data", "node": "", "storage_class": ""}),
        ("volume erase data", "erase_volume", {"volume": "data"}),
        ("destroy", "reset", {}),
    ],
)
def test_the_result_is_the_outcome_of_the_task(
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    command: str,
    task: str,
    options: dict[str, Any],
    status: int,
) -> None:
    def run_pyinfra(_pyinfra: Pyinfra, words: list[str], _data: object) -> Outcome:
        assert words[0] == f"k8sfromscratch.tasks.{task}"
        assert (json.loads(words[1])[1] if words[1:] else {}) == options
        return Outcome(status)

    monkeypatch.setattr(Pyinfra, "run", run_pyinfra)
    assert run(command) == status
    result = json.loads(capsys.readouterr().out)
    assert (result["name"], result["succeeded"]) == ("mine", status == 0)
    assert status == 0 or "failures" in result


@pytest.mark.parametrize("command", ["reboot", "volume move data m"])
@pytest.mark.parametrize("problems", [(), ("m is down",)])
def test_a_dry_run_fails_if_its_plan_has_problems(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], command: str, problems: tuple[str, ...]
) -> None:
    monkeypatch.setattr(Pyinfra, "plan", lambda *_: Plan(problems=problems))
    assert run(f"{command} --dry-run") == len(problems)
    assert Plan.parse_json(capsys.readouterr().out).problems == problems


@pytest.mark.parametrize("command", ["reboot m other", "volume move data other"])
def test_an_unknown_machine_is_refused(command: str) -> None:
    with pytest.raises(SpecError, match="the cluster mine has no machine 'other'; it has m"):
        run(command)
