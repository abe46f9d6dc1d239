"""After `git pull`, the checkout's environment can lack packages."""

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
