"""The script that reads a machine's facts runs on this machine."""

import os
import subprocess
from collections.abc import Callable

from k8sfromscratch.provisioning.connections.machine_facts import parse_facts
from k8sfromscratch.provisioning.connections.proc_net import PRINT_TABLES
from k8sfromscratch.provisioning.connections.shell import build_script
from k8sfromscratch.provisioning.system import MODULES
from tests.support.deploys.local_shell import connect_locally
from tests.support.provisioner.preflight.requirements import NOW_S

NETWORK = """
ip link set lo up
for name in one two; do ip link add $name type bridge; ip link set $name addrgenmode none; ip link set $name up; done
ip address add 192.0.2.11/24 dev one; ip address add 198.51.100.7/25 dev two; ip address add 2001:db8::11/64 dev one nodad
ip route add default via 192.0.2.1; ip route add 10.0.0.0/8 via 198.51.100.1
"""


def test_the_script_runs_on_this_machine(needs: Callable[..., None]) -> None:
    """Runs the script on this machine and parses its output."""
    needs("ip", "systemd-detect-virt")
    facts = connect_locally().read_facts(MODULES)
    assert (
        facts.memory_mb > 0
        and facts.disk_mb.keys() == {"/opt", "/var/lib"}
        and facts.clock_s > NOW_S
        and ("127.0.0.1", "lo") in facts.addresses
    )
    assert facts.uid == int(subprocess.run(["id", "-u"], capture_output=True, text=True, check=True).stdout)
    assert (
        facts.systemd_version > 240
        and facts.kernel_version > (5,)
        and facts.page_kib == os.sysconf("SC_PAGE_SIZE") >> 10
    )


def test_the_tables_of_proc_show_the_same_as_ip(needs: Callable[..., None]) -> None:
    needs("ip", "unshare", root=True)
    script = f"{NETWORK}{build_script('machine_facts', MODULES='')}echo ---; command() {{ false; }}; {PRINT_TABLES}"
    output = subprocess.check_output(["unshare", "--net", "sh", "-c", script], text=True)
    with_ip, with_tables = (parse_facts(part.splitlines()) for part in output.split("\n---\n"))
    assert {*with_tables.addresses} == {*with_ip.addresses} and len(with_ip.addresses) == 5
    assert {*with_tables.routes} == {*with_ip.routes} and len(with_ip.routes) == 4
