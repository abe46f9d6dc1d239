"""How the controllers find the resources of a cluster."""

import asyncio
from unittest.mock import patch

from k8sfromscratch.api.registry import API_SERVICES
from k8sfromscratch.components.controller_manager.discovery import discover


def test_only_an_unavailable_api_needs_a_request_of_its_own(play):
    async def story(cluster):
        spec = {"group": "gone.example.org", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1}
        service = {"namespace": "default", "name": "gone"}
        await cluster.apply(API_SERVICES, "v1.gone.example.org", spec | {"service": service})
        await asyncio.sleep(5)
        with patch.object(cluster.client, "get_document", wraps=cluster.client.get_document) as read:
            found = await discover(cluster.client)
        assert [call.args[0] for call in read.call_args_list] == ["/api", "/apis", "/apis/gone.example.org/v1"]
        assert [text.partition(":")[0] for text in found.failed] == ["gone.example.org/v1"]
        versions = {each.group_resource: each.version for each in found.resources}
        assert (versions["pods"], versions["horizontalpodautoscalers.autoscaling"]) == ("v1", "v2")

    play(story, nodes=0)
