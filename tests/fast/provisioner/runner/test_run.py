"""The real pyinfra program runs small deploys on this host, and its callbacks report what happens."""

import io
import os
import subprocess
import sys
from pathlib import Path

import pytest
from rich.console import Console

from k8sfromscratch.provisioning.runner.run import Pyinfra
from tests.support.provisioner.runner.run import deploy


def test_changes_notices_and_removals_are_reported_once(tmp_path: Path) -> None:
    text = """
    role("First", "true" if name == "a" else "")
    notify(f"100% {host.data.word!r}")
    report_removal("machine c")
    """
    outcome, shown = deploy(tmp_path, text, word="007")
    assert (outcome.status, outcome.notices, outcome.removals) == (0, ["100% '007'"], ["machine c"])
    assert [(event.host, event.phase, event.operation) for event in outcome.changes] == [("a", "First", "step")]
    assert shown.count("100% '007'") == 1


def test_a_failed_host_leaves_and_the_others_finish(tmp_path: Path) -> None:
    text = """
    role("Preflight", "")
    role("Base", "echo No space left on device >&2; exit 1" if name == "b" else "")
    role("Node", f"touch {name}")
    """
    outcome, shown = deploy(tmp_path, text)
    assert outcome.status == 1 and (tmp_path / "a").exists() and not (tmp_path / "b").exists()
    assert [(event.host, event.phase, event.cause) for event in outcome.failures] == [
        ("b", "Base", "No space left on device")
    ]
    assert "What to do: free some space" in shown


@pytest.mark.parametrize(("text", "status"), [('role("Base", "true")', 0), ('raise PyinfraError("refused")', 1)])
def test_a_run_that_tolerates_unreachable_hosts_succeeds_only_if_the_others_finish(
    tmp_path: Path, text: str, status: int
) -> None:
    outcome, shown = deploy(tmp_path, text, ("a", "absent"), is_tolerant=True)
    assert outcome.status == status and ("refused" in shown) == bool(status)


def test_a_run_that_is_ended_leaves_no_folder_with_keys(tmp_path: Path) -> None:
    text = """
    from k8sfromscratch.component_base.temporary_folder import temporary_folder
    with temporary_folder() as folder:
        os.symlink(folder, "used")
        signal.raise_signal(signal.SIGKILL)
    """
    assert deploy(tmp_path, text)[0].status == 1 and not (tmp_path / "used").readlink().exists()


def test_the_roles_are_compiled_only_once(tmp_path: Path) -> None:
    """pyinfra forbids compiled modules before it imports a deploy."""
    (tmp_path / "inventory.py").write_text('raise SystemExit("no hosts")')
    variables = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    variables["PYTHONPYCACHEPREFIX"] = str(tmp_path / "compiled")
    pyinfra = Pyinfra(
        tmp_path / "inventory.py", tmp_path, tmp_path / "logs", Console(file=io.StringIO()), (), variables
    )
    pyinfra.run(["k8sfromscratch.deploy.cluster"], {})
    assert list(tmp_path.glob("compiled/**/roles/node.*.pyc"))


def test_the_order_of_operations_needs_no_source(tmp_path: Path) -> None:
    text = """
    import inspect
    inspect.findsource = None
    role("First", "echo first >>order")
    role("Second", "echo second >>order")
    """
    assert deploy(tmp_path, text, ("a",))[0].status == 0
    assert (tmp_path / "order").read_text() == "first\nsecond\n"


def test_a_deployment_does_not_load_the_storage_of_etcd() -> None:
    code = "import sys, k8sfromscratch.deploy; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout.split()
    assert "k8sfromscratch.components.etcd.engine.snapshot" not in loaded
