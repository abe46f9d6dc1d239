"""The check of each exercise fails after its fault was planted, and passes after its solution. Needs three masters."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.paths import ROOT
from tests.support.docs_pages import blocks_of
from tests.support.programs import clients
from tests.support.provisioner.lab.fixtures import Lab, kfs_cluster, lab

__all__ = ["kfs_cluster", "lab"]

FOLDER = ROOT / "examples" / "exercises"
EXERCISES = sorted(FOLDER.glob("[0-9]*"))


@pytest.mark.timeout(600)
@pytest.mark.parametrize("exercise", EXERCISES, ids=lambda folder: folder.name)
def test_only_the_solution_passes_the_check(lab: Lab, exercise: Path) -> None:
    path = os.pathsep.join((str(Path(sys.executable).parent), str(clients.ensure().parent), os.environ["PATH"]))
    variables = os.environ | {"PATH": path, "KUBECONFIG": str(lab.provider.kubeconfig)}

    def run(*command: str | Path) -> int:
        return subprocess.run(command, cwd=ROOT, env=variables, stdin=subprocess.DEVNULL, check=False).returncode

    def check() -> tuple[bool, str]:
        done = subprocess.run(exercise / "check.sh", cwd=ROOT, env=variables, stdout=subprocess.PIPE, check=False)
        return done.returncode == 0, done.stdout.decode().splitlines()[-1]

    manifest, deploy = exercise / "fault.yaml", exercise / "fault.py"
    try:
        assert not manifest.exists() or run("kubectl", "apply", f"--filename={manifest}") == 0
        assert not deploy.exists() or run("pyinfra", "inventories/lab.py", deploy, "--yes") == 0
        before = check()
        assert run(exercise / "solution.sh") == 0
        assert before == (False, "Not solved yet.")
        assert check() == (True, "Solved.")
    finally:
        if manifest.exists():
            run("kubectl", "delete", f"--filename={manifest}", "--ignore-not-found")


@pytest.mark.timeout(600)
def test_the_commands_of_the_readme(lab: Lab) -> None:
    prepare, plant, check = (block.text for block in blocks_of((FOLDER / "README.md").read_text()))
    solve = [f"{FOLDER / name}/solution.sh" for name in ("01_pending_pod", "10_stopped_kubelet")]
    script = "\n".join([prepare, plant, *solve, check, "kubectl delete namespace pending-pod"])
    script = script.replace("$PWD/.lab/admin.kubeconfig", str(lab.provider.kubeconfig))
    variables = os.environ | {"PATH": f"{clients.ensure().parent}{os.pathsep}{os.environ['PATH']}"}
    assert "Solved." in subprocess.check_output(["bash", "-ec", script], cwd=ROOT, env=variables, text=True)
