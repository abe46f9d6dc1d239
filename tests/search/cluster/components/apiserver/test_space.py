"""The apiserver clears the alarm of a cluster of several members."""

import asyncio
import itertools
from pathlib import Path

from tests.support.cluster.apiserver.real_etcd import QUOTA, connect, raise_alarm, run_with_api, wait_for_room
from tests.support.programs.etcd_cluster import EtcdCluster


def test_a_new_apiserver_repairs_all_members_through_one_endpoint(tmp_path: Path) -> None:
    async def fill(endpoint: str) -> None:
        async with connect(endpoint) as storage:
            await raise_alarm(storage, itertools.repeat(b"foreign"))

    with EtcdCluster(tmp_path, 3, QUOTA) as cluster:
        endpoint = cluster.leader().endpoint
        asyncio.run(fill(endpoint))
        run_with_api(endpoint, wait_for_room)
        assert not cluster.leader().status().errors
