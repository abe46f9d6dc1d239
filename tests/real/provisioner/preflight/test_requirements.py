"""The script that reads a machine's facts runs on this machine."""

import subprocess
from collections.abc import Callable

from k8sfromscratch.provisioning.system import MODULES, PACKAGES
from tests.fast.provisioner.preflight.test_requirements import NOW_S
from tests.support.deploys.local_shell import connect_locally


def test_the_script_runs_on_this_machine(needs: Callable[..., None]) -> None:
    """Runs the script on this machine and parses its output."""
    needs("ip", "systemd-detect-virt")
    facts = connect_locally().read_facts(MODULES, [*PACKAGES, "no-such-package-anywhere"])
    assert (
        facts.memory_mb > 0
        and facts.disk_mb.keys() == {"/opt", "/var/lib"}
        and facts.clock_s > NOW_S
        and ("127.0.0.1", "lo") in facts.addresses
    )
    assert facts.uid == int(subprocess.run(["id", "-u"], capture_output=True, text=True, check=True).stdout)
    assert not facts.apt or set(facts.missing_packages) <= {
        *PACKAGES,
        "no-such-package-anywhere",
        "python3.11",
        "python3.12",
        "python3.13",
    }
