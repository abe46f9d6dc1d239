"""The scheduler and the controllers work with an apiserver that does not serve an optional kind."""

import asyncio

import pytest

from k8sfromscratch.api.errors import Forbidden, NotFound
from k8sfromscratch.api.registry import DEVICE_TAINT_RULES
from k8sfromscratch.client import Client, DirectTransport, Informer
from k8sfromscratch.client.informer import MISSING_RECHECK_S
from k8sfromscratch.component_base.http.messages import json_response
from k8sfromscratch.core.identity.access import LOOPBACK
from tests.support.cluster.controller_manager.missing_kinds import GROUP, refuse
from tests.support.faults.virtual import run_virtual


@pytest.mark.parametrize(
    ("discovery", "error", "is_missing"),
    [
        (None, NotFound("no such group"), True),
        (["resourceslices"], NotFound("no such kind"), True),
        ([DEVICE_TAINT_RULES.plural], Forbidden("the role is wrong"), False),
    ],
)
def test_only_a_kind_that_discovery_lacks_counts_as_empty(discovery, error, is_missing):
    async def main(env):
        async def handle(request):
            if request.path == GROUP and discovery is not None:
                return json_response({"resources": [{"name": name} for name in discovery]})
            return refuse(error)

        informer = Informer(Client(DirectTransport(handle, LOOPBACK)), DEVICE_TAINT_RULES, env, may_be_missing=True)
        async with asyncio.TaskGroup() as tasks:
            running = tasks.create_task(informer.run())
            await asyncio.sleep(2 * MISSING_RECHECK_S)
            running.cancel()
        assert informer.synced == is_missing

    run_virtual(main, 0)
