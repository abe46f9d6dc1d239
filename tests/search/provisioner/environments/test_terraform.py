"""Machines from the real OpenTofu, and from Terraform if it is installed. The configurations need no provider."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.providers import loader
from tests.support.checks.error_codes import naming
from tests.support.programs.sops import find_folder

CONFIGURATION = """
resource "terraform_data" "worker" {
  for_each = { a = "192.0.2.21", b = "192.0.2.22" }
  input    = each.value
}
output "machines" {
  sensitive = true
  value = {
    masters = [{ name = terraform.workspace, ssh_hostname = "192.0.2.11", ssh_port = 2222, ssh_key = "id" }]
    workers = { for name, worker in terraform_data.worker : name => worker.output }
  }
}
output "invalid" { value = { masters = [{ address = "192.0.2.11", ssh_password = "hunter2" }] } }
output "text" { value = "hunter2" }
"""


@pytest.fixture(params=["tofu", "terraform"])
def program(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    if request.param == "tofu":
        monkeypatch.setenv("PATH", f"{os.environ['PATH']}{os.pathsep}{find_folder('tofu')}")
    elif not shutil.which("terraform"):
        pytest.skip("Terraform is not installed")
    monkeypatch.setenv("CHECKPOINT_DISABLE", "1")
    monkeypatch.chdir(tmp_path)
    Path("infra").mkdir()
    Path("env").mkdir()
    Path("infra/main.tf").write_text(CONFIGURATION)
    Path("base.yaml").write_text(f"ssh: {{user: admin}}\nterraform: {{directory: infra, program: {request.param}}}")
    return str(request.param)


def run(program: str, *commands: str) -> None:
    for command in commands:
        subprocess.run([program, *command.split()], cwd="infra", check=True, capture_output=True)


def read(text: str = "") -> ClusterFile:
    Path("env/a.yaml").write_text(f"extends: ../base.yaml\n{text}")
    return ClusterFile.read(Path("env/a.yaml"))


def test_the_machines_are_those_of_the_output(program: str, tmp_path: Path) -> None:
    run(
        program, "init", "apply -auto-approve", "workspace new other", "apply -auto-approve", "workspace select default"
    )
    file = read()
    spec = loader.parse_file(file)
    machines = [(machine.name, machine.address) for machine in (*spec.masters, *spec.workers)]
    assert machines == [("default", "192.0.2.11"), ("a", "192.0.2.21"), ("b", "192.0.2.22")]
    ssh = spec.ssh_of(spec.masters[0])
    assert (ssh.user, ssh.port, Path(ssh.key).resolve()) == ("admin", 2222, tmp_path / "infra/id")
    assert loader.parse_file(read("terraform: {workspace: other}")).masters[0].name == "other"

    for text, parts in {
        "terraform: {output: invalid}": ["env/a.yaml:2 (output invalid): masters.0.ssh_password"],
        "terraform: {output: text}": [Code.TERRAFORM_FAILED, "an object with `masters`"],
        "terraform: {output: typo}": [Code.TERRAFORM_FAILED, "typo"],
        "terraform: {workspace: typo}": [Code.TERRAFORM_FAILED],
        "terraform: {outpt: a}": ["env/a.yaml:2: terraform.outpt"],
        "workers: []": ["env/a.yaml:2: workers: Terraform's output also has them"],
        "provider: nspawn": ["env/a.yaml:2: provider"],
    }.items():
        with pytest.raises(SpecError, match=naming(*parts)) as caught:
            loader.parse_file(read(text))
        assert "hunter2" not in str(caught.value)

    file.save(applied := tmp_path / "state/cluster.yaml")
    shutil.rmtree("infra")
    assert loader.parse_file(loader.read_last_applied(ClusterFile.read(applied))).workers == spec.workers


def test_a_configuration_without_a_state_is_refused(program: str) -> None:
    with pytest.raises(SpecError, match=naming(Code.TERRAFORM_FAILED, "base.yaml:2", f"`{program} apply`")):
        read()
