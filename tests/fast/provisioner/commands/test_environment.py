"""After `git pull`, the checkout's environment can lack packages."""

import os
from pathlib import Path

import pytest

from k8sfromscratch.cli.main import main
from k8sfromscratch.provisioning.commands import environment


@pytest.mark.parametrize("requirement", ["not-installed>=1", "pyinfra>=1000"])
def test_a_new_requirement_of_the_checkout_names_the_remedy(
    requirement: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    project = f'[project]\ndependencies = ["pyyaml>=6"]\noptional-dependencies.provisioner = ["{requirement}"]\n'
    (tmp_path / "pyproject.toml").write_text(project)
    monkeypatch.setattr(environment, "ROOT", tmp_path)
    monkeypatch.setattr(environment, "IS_OF_CHECKOUT", True)
    assert main(["cluster", "plan"]) == 1
    assert f"package {requirement}. Install it with: make -C {tmp_path} tools" in capsys.readouterr().err


def test_the_versions_are_read_only_if_the_project_changed_after_the_installation(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    project, mark = tmp_path / "pyproject.toml", tmp_path / ".venv" / "has-provisioner"
    project.write_text('[project]\ndependencies = []\noptional-dependencies.provisioner = ["not-installed"]\n')
    mark.parent.mkdir()
    mark.touch()
    os.utime(mark, (2, 2))
    monkeypatch.setattr(environment, "ROOT", tmp_path)
    monkeypatch.setattr(environment, "IS_OF_CHECKOUT", True)

    os.utime(project, (1, 1))
    environment.require_provisioner()
    os.utime(project, (3, 3))
    with pytest.raises(ModuleNotFoundError):
        environment.require_provisioner()
