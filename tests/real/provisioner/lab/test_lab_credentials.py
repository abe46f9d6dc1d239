"""Permissions of the credentials on a worker: an attacker who controls the machine must not gain access to other
nodes.
"""

from pathlib import Path

import pytest

from tests.support.provisioner.lab.fixtures import Lab


def test_no_credentials_on_a_worker_can_change_another_node(lab: Lab, tmp_path: Path) -> None:
    mine, other = lab.workers[0], lab.masters[0]
    # find fails if the kubelet removes a pod's directory meanwhile. The assertion shows that the search has worked.
    files = lab.ssh(mine, "find / -xdev -name '*.kubeconfig' -o -xdev -path '/etc/kubernetes/*.conf'; true").split()
    assert "/etc/kubernetes/kubelet.kubeconfig" in files
    server = f"--server=https://{lab.spec.machines[0].address}:6443"
    for file in files:
        copy = tmp_path / "kubeconfig"
        copy.touch(mode=0o600)
        copy.write_text(lab.ssh(mine, f"cat {file}"))
        for change in ({"metadata": {"labels": {"example.com/taken": "over"}}}, {"spec": {"unschedulable": True}}):
            words = (
                "patch",
                "node",
                other,
                f"--patch={change}".replace("'", '"').replace("True", "true"),
                "--dry-run=server",
            )
            done = lab.kubectl_result(f"--kubeconfig={copy}", server, *words)
            if done.returncode == 0 or b"Forbidden" not in done.stderr:
                pytest.fail(f"{file} of {mine}: {words}: {(done.stderr + done.stdout).decode()}", pytrace=False)
