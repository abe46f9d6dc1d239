"""Tests that only frequent renewals of the nodes' Leases wait, and for how long."""

import asyncio

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.core.identity.access import LOOPBACK, UserInfo
from tests.support.cluster.apiserver.fixtures import ServeApi
from tests.support.faults.virtual import run_virtual


@pytest.mark.parametrize(
    ("namespace", "user", "every_s", "groups", "wait_max_s"),
    [
        ("kube-node-lease", None, 0.1, 64, 0),
        ("kube-node-lease", None, 0.03, 15 + 7, 0.2),
        ("kube-node-lease", None, 0.002, 15 + 4, 0.2),
        ("kube-system", None, 0.002, 64, 0),
        ("kube-node-lease", LOOPBACK, 0.002, 64, 0),
    ],
)
def test_frequent_renewals_are_served_in_groups(
    api_server: ServeApi, namespace: str, user: UserInfo | None, every_s: float, groups: int, wait_max_s: float
) -> None:
    async def main(env: Env) -> None:
        loop = asyncio.get_running_loop()

        async def renew(number: int) -> tuple[float, float]:
            await asyncio.sleep(number * every_s)
            path, start_s = f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/n{number}", loop.time()
            await api.request("PUT", path, {"metadata": {"name": f"n{number}"}}, user=user)
            return round(loop.time(), 4), round(loop.time() - start_s, 4)

        async with api_server(env) as api:
            ends_s, waits_s = zip(*await asyncio.gather(*map(renew, range(64))), strict=True)
        assert (len(set(ends_s)), max(waits_s)) == (groups, wait_max_s)

    run_virtual(main)
