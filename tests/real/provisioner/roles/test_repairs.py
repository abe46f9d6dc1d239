"""The roles read the kernel's real settings."""

import subprocess
from collections.abc import Callable

from k8sfromscratch.roles.base.kernel import WritableSysctls


def test_the_shell_reads_all_digits_of_a_real_sysctl(needs: Callable[..., None]) -> None:
    needs("unshare", root=True)
    fact, key = WritableSysctls(), "net.ipv4.ip_default_ttl"
    output = subprocess.check_output(["unshare", "--net", "sh", "-c", fact.command([key])], text=True)
    assert fact.process(output.splitlines()) == {key: "64"}
