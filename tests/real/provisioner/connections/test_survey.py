"""The survey has the answers of the single calls. Both only read this machine."""

import os
import time

from k8sfromscratch.provisioning.connections.shared_calls import SharedState
from tests.support.deploys.local_shell import connect_locally


def test_each_part_reaches_its_parser() -> None:
    """Other tests change the addresses and ports meanwhile."""
    remote = connect_locally(os.getpid())
    before_s = time.time()
    found = remote.survey("", ["overlay"], asks_server=True)
    assert before_s <= found.facts.clock_s <= time.time()
    facts = remote.read_facts(["overlay"])
    for field in ("release", "architecture", "memory_mb", "missing_modules", "name_servers"):
        assert getattr(found.facts, field) == getattr(facts, field)
    assert (found.other_holder, found.shared_storage) == (None, SharedState())
    assert found.installation.uid == os.getuid() and "127.0.0.1" in found.installation.addresses
