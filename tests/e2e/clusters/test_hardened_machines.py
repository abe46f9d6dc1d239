"""A cluster on machines that are hardened or configured by others: docs/howto/clusters/hardened_machines.md."""

import json
import re
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import yaml

from tests.e2e.clusters.own import POD, Own, start_machines

pytestmark = pytest.mark.timeout(2400)

VARIANTS = yaml.safe_load(Path(__file__).with_name("machine_variants.yaml").read_text())
PASSWORD = {"KFS_SUDO_PASSWORD": "it's $ecret"}
USER = """
useradd --create-home --shell /bin/bash deploy
cp /etc/ssh/keys/admin /etc/ssh/keys/deploy
echo 'deploy ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/deploy
apt-get -qq update
"""


def change(own: Own, scripts: dict[str, list[str]]) -> None:
    def run(name: str) -> None:
        own.as_root(name, "\n".join(scripts[name]).replace("MACHINES", own.environment["LAB_MACHINE_CIDR"]))

    with ThreadPoolExecutor() as pool:
        list(pool.map(run, scripts))


def select_refused(field: str) -> dict[str, list[str]]:
    return {name: [each[field] for each in variants.values()] for name, variants in VARIANTS["refused"].items()}


@pytest.fixture(scope="module")
def own(needs: Callable[..., None], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Own]:
    needs("systemd-nspawn", "mmdebstrap", "ssh", root=True)
    with start_machines(tmp_path_factory.mktemp("hardened"), workers=2) as started:
        change(started, {name: [USER] for name in started.machines})
        started.listed["ssh"]["user"] = "deploy"
        yield started


@pytest.fixture(scope="module")
def refusal(own: Own) -> str:
    """The output of a deployment to machines that have the variants which cannot work."""
    change(own, select_refused("script"))
    code, output = own.deploy()
    change(own, select_refused("undo"))
    assert code != 0
    for name in own.machines:
        own.as_root(name, "test ! -e /opt/k8sfromscratch; test ! -e /etc/kubernetes")
    return output


@pytest.fixture(scope="module")
def cluster(own: Own, refusal: str) -> Own:
    change(own, {name: [*variants.values(), "systemctl reload ssh"] for name, variants in VARIANTS["works"].items()})
    code, output = own.deploy(**PASSWORD)
    assert code == 0, output
    return own


def test_the_preflight_names_what_cannot_work(refusal: str) -> None:
    assert [text for texts in select_refused("message").values() for text in texts if text not in refusal] == [], (
        refusal
    )


def test_pods_of_all_machines_reach_each_other_and_dns(cluster: Own) -> None:
    nodes = json.loads(cluster.kubectl("get", "nodes", "-o", "json"))["items"]
    assert {node["metadata"]["name"] for node in nodes} == cluster.machines.keys()
    assert all("trixie" in node["status"]["nodeInfo"]["osImage"] for node in nodes)
    for node in cluster.machines:
        placed = f'--overrides={{"spec": {{"nodeName": "{node}"}}}}'
        serve = "hostname >/tmp/index.html; exec httpd -f -h /tmp"
        cluster.kubectl("run", f"on-{node}", *POD, placed, "--port=80", "--expose", "--", "sh", "-c", serve)
    ask = f"for n in {' '.join(cluster.machines)}; do until wget -T 5 -qO- on-$n 2>/dev/null; do sleep 1; done; done"
    for node in cluster.machines:
        assert cluster.run_pod(f"from-{node}", node, ask).split() == [f"on-{name}" for name in cluster.machines]


def test_the_software_of_the_owner_stays(cluster: Own) -> None:
    cluster.as_root("worker-1", "systemctl is-active docker")
    assert "install ok installed" in cluster.as_root("worker-2", "dpkg --status containerd.io")


def test_a_second_run_changes_nothing(cluster: Own) -> None:
    code, output = cluster.deploy(**PASSWORD)
    assert code == 0 and re.search(r"Grand total \d+ - - \d+", output), output


def test_the_password_is_in_no_log_and_a_wrong_one_is_tried_once(cluster: Own) -> None:
    code, output = cluster.deploy("--dry", KFS_SUDO_PASSWORD="wrong")
    assert code != 0 and "KFS_SUDO_PASSWORD" in output, output
    journal = cluster.as_root("master-1", "journalctl --no-pager --identifier=sudo")
    assert "$ecret" not in journal and "COMMAND=" in journal
    assert journal.count("authentication failure") == 1
