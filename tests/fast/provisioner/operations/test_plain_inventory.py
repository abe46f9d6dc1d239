"""An inventory that lists only machines is completed and checked. `make e2e` does the same with the program pyinfra."""

import json
from pathlib import Path
from typing import Any

import pytest
from pyinfra.api.exceptions import PyinfraError
from pyinfra.context import state

from k8sfromscratch.provisioning.files import PUBLIC, File
from k8sfromscratch.provisioning.operations.files import files
from k8sfromscratch.provisioning.operations.session import get_machine
from k8sfromscratch.roles.pki import pki
from tests.support.deploys.run import build_hosts, cluster_data, run_deploy

UNKNOWN = {"node_name": None, "node_address": None}


@pytest.mark.parametrize(
    ("data", "fields", "error"),
    [
        ({"bakend": "wireguard"}, {}, "do you mean backend?"),
        ({"pod_cidr": "10.96.0.0/16"}, {}, "pod_cidr 10.96.0.0/16 and"),
        ({"node_address": "192.0.2.101"}, {}, "both have the node_address"),
        ({}, {"groups": ["workers"]}, "`masters` is missing"),
        (UNKNOWN, {"is_reachable": False}, "the address of master-1 are unknown"),
    ],
)
def test_a_wrong_inventory_is_rejected_before_any_change(
    tmp_path: Path, data: dict[str, Any], fields: dict[str, Any], error: str
) -> None:
    master, worker = build_hosts({"directory": str(tmp_path)})
    vars(master).update(fields, data=master.data | data)
    with pytest.raises(PyinfraError, match=error):
        run_deploy(pki, [master, worker])
    assert worker.ran == [] and list(tmp_path.iterdir()) == []


def test_a_machine_that_is_down_keeps_its_address(tmp_path: Path) -> None:
    (tmp_path / "machines.json").write_text(json.dumps({"worker-1": {"name": "worker-1", "address": "192.0.2.2"}}))
    hosts = build_hosts({"directory": str(tmp_path), **UNKNOWN})
    hosts[1].is_reachable = False
    machines = run_deploy(get_machine, hosts, is_dry=True).machines
    assert [(machine.name, machine.address) for machine in machines] == [
        ("master-1", "192.0.2.11"),
        ("worker-1", "192.0.2.2"),
    ]


def test_a_plan_shows_no_line_of_a_secret_file(tmp_path: Path) -> None:
    def deploy() -> None:
        state.config.DIFF = True
        files("Files", [File("/public", "new text\n", PUBLIC), File("/secret", "new password\n")])

    (host,) = build_hosts(cluster_data(tmp_path), workers=0)
    host.files = {"/public": "old text\n", "/secret": "old password\n"}
    public, secret = run_deploy(deploy, [host], is_dry=True).report.changes[host.name]
    assert "-old text" in public.diff and "+new text" in public.diff
    assert "password" not in secret.diff and host.ran == []
