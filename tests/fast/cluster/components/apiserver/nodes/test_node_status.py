"""A kubelet's updates of its Node's status, with the plugin NodeRestriction."""

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.core.identity.access import UserInfo
from tests.support.cluster.apiserver.fixtures import ServeApi
from tests.support.faults.virtual import run_virtual

NODE = UserInfo("system:node:a", ("system:nodes", "system:authenticated"))
STATUS = "/api/v1/nodes/a/status"


@pytest.mark.parametrize("taints", [[], [{"key": "other", "effect": "NoSchedule"}]])
def test_a_status_with_other_taints_is_rejected(api_server: ServeApi, taints: list[object]) -> None:
    async def main(env: Env) -> None:
        async with api_server(env, admission_plugins=["NodeRestriction"]) as api:
            node = await api.json("POST", "/api/v1/nodes", {"metadata": {"name": "a"}}, status=201)
            changed, patch = {"spec": {"taints": taints}}, {"content-type": "application/merge-patch+json"}
            for method, body, headers in (("PUT", node | changed, {}), ("PATCH", changed, patch)):
                answer = await api.json(method, STATUS, body, user=NODE, headers=headers, status=403)
                assert "is not allowed to modify taints" in answer["message"]
            await api.json("PUT", STATUS, node, user=NODE, status=200)
            await api.json("PATCH", STATUS, {"status": {"phase": "Running"}}, user=NODE, headers=patch, status=200)
            assert (await api.json("PATCH", STATUS, changed, headers=patch, status=200))["spec"] == node["spec"]

    run_virtual(main)
