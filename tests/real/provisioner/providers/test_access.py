"""The command line of `ssh` for a machine of the lab."""

import subprocess
from collections.abc import Callable
from pathlib import Path

from k8sfromscratch.provisioning.providers.base import Access


def test_ssh_offers_only_the_labs_key_and_finds_a_directory_with_a_space(needs: Callable[..., None]) -> None:
    needs("ssh")
    program, *words = Access("192.0.2.1", Path("/my lab/key"), Path("/my  lab/known_hosts")).argv("true")
    shown = subprocess.run([program, "-G", "-Fnone", *words], capture_output=True, text=True, check=True).stdout
    assert {"identitiesonly yes", "userknownhostsfile /my  lab/known_hosts"} <= set(shown.splitlines())
    assert "\nkexalgorithms curve25519-sha256," in shown and "\nciphers aes128-gcm@openssh.com," in shown
