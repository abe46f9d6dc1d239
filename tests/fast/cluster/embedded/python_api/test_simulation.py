"""`simulate` with each kind of fault. tests/search/cluster/embedded runs real controllers with many seeds."""

from dataclasses import replace

import pytest

from k8sfromscratch import Faults, simulate
from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.registry import CONFIG_MAPS
from k8sfromscratch.client import Client
from k8sfromscratch.client.kubeconfig import load_kubeconfig, transport_for
from k8sfromscratch.embedded.python_api import AsyncCluster

NONE = Faults(conflicts=0, rejected_requests=0, lost_answers=0, broken_watches=0, expired_watches=0)
CONFIG_MAP = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"text": "old"}}


async def update(cluster: AsyncCluster, faults: Faults) -> tuple[int, str]:
    """Returns the status code of an update that fails, and the text that is stored afterward."""
    (seen,) = await cluster.apply(CONFIG_MAP)
    client = Client(transport_for(load_kubeconfig(cluster.kubeconfig)))
    try:
        with cluster.inject(faults), pytest.raises(ApiError) as caught:
            await client.update(CONFIG_MAPS, {**seen, "data": {"text": "new"}})
    finally:
        await client.close()
    stored = await cluster.get("configmap/a")
    return caught.value.code, stored["data"]["text"]


def test_only_a_write_whose_answer_is_lost_is_executed() -> None:
    outcomes = []

    async def scenario(cluster: AsyncCluster) -> None:
        outcomes.append(await update(cluster, replace(NONE, conflicts=1)))
        outcomes.append(await update(cluster, replace(NONE, lost_answers=1)))
        await cluster.delete("configmap/a")
        outcomes.append(await update(cluster, replace(NONE, restarts=1)))

    simulate(scenario, seeds=[1], faults=None, nodes=0)
    assert outcomes == [(409, "old"), (504, "new"), (503, "old")]


def test_the_error_of_a_run_names_its_seed() -> None:
    async def scenario(cluster: AsyncCluster) -> None:
        raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError) as caught:
        simulate(scenario, seeds=[7], nodes=0)
    assert "KFS_SEED=7" in caught.value.__notes__[-1]
