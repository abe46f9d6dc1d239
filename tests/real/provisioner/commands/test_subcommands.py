"""The subcommands that need no machine, with the real kubectl, ssh and bash."""

import json
import subprocess
import sys

import yaml

from tests.support.provisioner.commands.fixtures import User
from tests.support.provisioner.commands.subcommands import OTHER, OWN, pretend_applied


def test_a_merged_context_leaves_the_others_and_ends_with_the_cluster(user: User, needs) -> None:
    needs("ssh")
    pretend_applied(user, OWN + "scheduler_config: deleted.yaml\n")
    real, link = user.home / "real", user.home / "link"
    real.write_text(yaml.safe_dump(OTHER))
    link.symlink_to(real)
    user.environment["KUBECONFIG"] = str(link)
    user.kfs("kubeconfig", "--merge")
    user.kfs("kubeconfig", "--merge")
    merged = yaml.safe_load(link.read_text())
    assert merged["current-context"] == "kfs-mine" and link.is_symlink() and real.stat().st_mode & 0o077 == 0
    assert merged["users"] == [*OTHER["users"], {"name": "kfs-mine", "user": {"client-key-data": "first"}}]

    del user.environment["KUBECONFIG"]
    (user.home / "cluster.yaml").unlink()
    refused = json.loads(user.kfs("destroy", "--name=mine", "--yes", "--json", status=1).stdout)
    assert [each["machine"] for each in refused["failures"]] == ["m"]
    assert yaml.safe_load(real.read_text()) == merged and (user.clusters / "mine" / "admin.kubeconfig").exists()

    user.kfs("destroy", "--name=mine", "--yes", "--skip-unreachable")
    assert yaml.safe_load(real.read_text()) == {"apiVersion": "v1", "kind": "Config", **OTHER, "current-context": ""}
    assert list(user.clusters.iterdir()) == []


def test_a_plan_names_the_machines_that_it_cannot_reach(user: User, needs) -> None:
    needs("ssh")
    (user.home / "cluster.yaml").write_text(OWN)
    *_progress, heading, reason = user.kfs("plan", status=1).stderr.splitlines()
    assert heading == "kfs: no machine can be read:" and reason.startswith("  m: ") and "Connection refused" in reason


def test_bash_completes_subcommands_and_options(needs) -> None:
    needs("bash")
    script = f"""
    eval "$({sys.executable} -m k8sfromscratch.cli completion bash)"
    try() {{ COMP_WORDS=("$@") COMP_CWORD=$(($# - 1)); _shtab_kfs 2>/dev/null; echo "${{COMPREPLY[@]}}"; }}
    try kfs cluster des; try kfs cluster apply --pr
    """
    assert (
        subprocess.run(["bash", "-c", script], capture_output=True, text=True, check=True).stdout
        == "destroy\n--prune\n"
    )
