"""Tests that the checker restarts a member once if the member ends late because of a full disk."""

import asyncio
import time
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from tests.support.etcd_checker.client import Client, Unknown
from tests.support.etcd_checker.cluster import Cluster
from tests.support.etcd_checker.replay import Fault
from tests.support.etcd_checker.sandbox import Sandbox


class EndingCluster(Cluster):
    """A cluster of one member. The member ends `ends` times when it receives a request, and then responds."""

    def __init__(self, logs: Path, ends: int) -> None:
        super().__init__(cast("Sandbox", None), logs, upstream=False)
        self.starts, self._ends = 0, ends
        self.processes[1] = cast("Any", SimpleNamespace(returncode=None))
        self.clients[1] = cast("Client", SimpleNamespace(call=self._asked))
        self._log(1).touch()

    async def start(self, member: int) -> None:
        self.starts += 1
        self.processes[member] = cast("Any", SimpleNamespace(returncode=None))

    async def _asked(self, method: str, request: Any, *, timeout_s: float) -> None:
        if self.starts < self._ends:
            self.processes[1] = cast("Any", SimpleNamespace(returncode=1))
            raise Unknown("connection refused")


def wait_for_response(cluster: Cluster) -> None:
    asyncio.run(cluster._answers(1, time.monotonic() + 60))


def test_a_member_can_end_once_after_its_disk_was_full(tmp_path: Path) -> None:
    cluster = EndingCluster(tmp_path, ends=1)
    cluster.may_die = {1}
    wait_for_response(cluster)
    assert cluster.starts == 1


@pytest.mark.parametrize(("may_die", "starts"), [(set(), 0), ({1}, 1)])
def test_ending_without_a_full_disk_or_twice_is_a_fault(tmp_path: Path, may_die: set[int], starts: int) -> None:
    cluster = EndingCluster(tmp_path, ends=2)
    cluster.may_die = may_die
    with pytest.raises(Fault, match="m1 stopped unexpectedly with exit code 1"):
        wait_for_response(cluster)
    assert cluster.starts == starts
