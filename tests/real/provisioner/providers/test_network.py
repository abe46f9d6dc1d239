"""Creates and removes the lab's bridge and rules in a network namespace, on a host where Docker has set the policy of
FORWARD to DROP.
"""

import json
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

# Runs in `unshare --net`. Prints the state before, during and after the lab.
SCRIPT = """
import json, subprocess, sys
from pathlib import Path
from k8sfromscratch.provisioning.providers import network
from k8sfromscratch.provisioning.providers.spec import ClusterSpec

def run(*words):
    return subprocess.run(words, capture_output=True, text=True, check=True).stdout

def seen():
    return {
        "forward": run("iptables", "-S"),
        "nft": [line for line in run("nft", "list", "tables").splitlines() if "lab" in line],
        "links": [link["ifname"] for link in json.loads(run("ip", "-json", "link"))],
        "ip_forward": Path("/proc/sys/net/ipv4/ip_forward").read_text().strip(),
    }

spec, state_directory = ClusterSpec(name="nettest"), network.StateDirectory.of_lab()
run("iptables", "-A", "FORWARD", "-s", "192.0.2.0/24", "-j", "ACCEPT")
if "drop" in sys.argv:
    run("iptables", "-P", "FORWARD", "DROP")
Path("/proc/sys/net/ipv4/ip_forward").write_text("0")
states = [seen()]
network.ensure(spec, state_directory)
states.append(seen())
network.ensure(spec, state_directory)
states.append(seen())
# A machine that has ended, whose namespace the kernel has not taken away yet.
run("ip", "link", "add", "vb-machine", "address", "00:00:5e:00:53:01", "type", "veth", "peer", "name", "host0")
before = json.loads(run("ip", "-json", "link", "show", "nettest-br0"))[0]["address"]
run("ip", "link", "set", "vb-machine", "master", "nettest-br0")
assert json.loads(run("ip", "-json", "link", "show", "nettest-br0"))[0]["address"] == before, "a machine has changed the bridge's address"
# Its own machine is no reason to refuse the bridge; without a record it is another's.
network.check_bridge(spec, state_directory)
record = network.LabRecord.load(state_directory)
network.LabRecord().save(state_directory)
try:
    network.check_bridge(spec, state_directory)
    raise SystemExit("another's bridge was taken")
except network.ProvisioningError as error:
    assert "the bridge nettest-br0 already exists with vb-machine, and this lab did not create it" in str(error), error
record.save(state_directory)
network.remove(state_directory)
states.append(seen())
network.check_bridge(spec, state_directory)
network.remove(state_directory)
states.append(seen())
print(json.dumps(states))
"""


@pytest.fixture
def states(needs: Callable[..., None], tmp_path: Path) -> list[dict[str, object]]:
    needs("unshare", "iptables", "nft", "ip", root=True)
    done = subprocess.run(
        ["unshare", "--net", sys.executable, "-c", SCRIPT, "drop"],
        env={**os.environ, "KFS_LAB_DIR": str(tmp_path), "PYTHONPATH": str(Path(__file__).resolve().parents[4])},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    found: list[dict[str, object]] = json.loads(done.stdout)
    return found


def test_everything_is_created_once_and_removed_completely(states: list[dict[str, object]]) -> None:
    before, made, again, removed, removed_again = states
    assert made == again, "a second run changes nothing"
    assert removed == before == removed_again, "nothing else is touched, nothing stays"
    assert "nettest-br0" in made["links"]
    assert made["nft"] == ["table inet nettest-lab"]
    assert made["ip_forward"] == "1"


def test_accept_rules_come_first_in_the_chain_that_drops(states: list[dict[str, object]]) -> None:
    rules = str(states[1]["forward"]).splitlines()
    assert next(rule for rule in rules if rule.startswith("-A FORWARD")) == "-A FORWARD -j NETTEST-LAB-FORWARD"
    assert "-A NETTEST-LAB-FORWARD -i nettest-br0 -j ACCEPT" in rules
    assert "-A NETTEST-LAB-FORWARD -o nettest-br0 -j ACCEPT" in rules
