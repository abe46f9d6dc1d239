"""The kernel accepts the updates of kube-proxy's rules."""

import subprocess
from collections.abc import Callable, Iterator

import pytest

from k8sfromscratch.core.network.nft_table import create_transaction, update_transaction
from tests.support.cluster.proxy.proxy_rules import cases
from tests.support.runtimes.nft_listing import normalize_listing


@pytest.fixture
def network_namespace(needs: Callable[..., None]) -> Iterator[Callable[..., str]]:
    needs("ip", "nft", root=True)
    name = "kfs-test-nft"
    subprocess.run(["ip", "netns", "add", name], check=True)

    def inside(*argv: str, stdin: str = "") -> str:
        done = subprocess.run(["ip", "netns", "exec", name, *argv], input=stdin, text=True, capture_output=True)
        assert done.returncode == 0, f"{argv}: {done.stderr}\n{stdin}"
        return done.stdout

    try:
        yield inside
    finally:
        subprocess.run(["ip", "netns", "del", name], check=True)


def test_the_kernel_accepts_all_updates_and_the_result_equals_a_new_table(
    network_namespace: Callable[..., str],
) -> None:
    """Tests the transition between each pair of states. The result must equal a table that was written as a whole."""
    tables = dict(cases())
    whole = {}
    for title, table in tables.items():
        network_namespace("nft", "-f", "-", stdin=create_transaction(table))
        whole[title] = normalize_listing(network_namespace("nft", "-j", "list", "ruleset"))
    for before in tables:
        for after in tables:
            network_namespace("nft", "-f", "-", stdin=create_transaction(tables[before]))
            network_namespace("nft", "-f", "-", stdin=update_transaction(tables[before], tables[after]))
            assert normalize_listing(network_namespace("nft", "-j", "list", "ruleset")) == whole[after], (
                f"{before} -> {after}"
            )
