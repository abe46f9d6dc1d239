"""No answer of an extension apiserver stops a controller, and a failed controller is reported and stops no other."""

import asyncio
import logging

import orjson
import pytest

from k8sfromscratch.api.registry import API_SERVICES, CONFIG_MAPS
from k8sfromscratch.component_base.http.messages import Response

THINGS = {"name": "things", "kind": "Thing", "namespaced": True, "verbs": ["list", "watch", "delete"]}
ODD_DOCUMENTS = [
    [],
    {"resources": [{}], "items": [{}], "metadata": {}},
    {"resources": [{**THINGS, "verbs": [[]]}], "items": 1},
    {"metadata": {}, "items": [{"metadata": {"name": "without-uid"}}]},
    {"metadata": {}, "items": [{"metadata": {"name": "a", "uid": "a", "ownerReferences": [1]}}]},
]
ODD_ANSWERS = [
    (429, b"Too many requests\n"),
    (500, b'{"kind":"Status","code":"x","details":1}'),
    *((200, orjson.dumps(document)) for document in ODD_DOCUMENTS),
]


@pytest.mark.parametrize("odd_path", ["/v1", "/things"])
def test_garbage_is_collected_while_extensions_answer_oddly(play, caplog, odd_path):
    groups = {f"odd{number}.example.org": answer for number, answer in enumerate(ODD_ANSWERS)}
    asked = set()

    async def extension(request):
        if not request.path.endswith(odd_path):
            return Response(200, orjson.dumps({"resources": [THINGS]}))
        asked.add(group := request.path.split("/")[2])
        return Response(*groups[group])

    async def story(cluster):
        for group in groups:
            spec = {"group": group, "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1}
            await cluster.apply(
                API_SERVICES, f"v1.{group}", spec | {"service": {"namespace": "default", "name": "kubernetes"}}
            )
        await asyncio.sleep(70)
        assert asked == set(groups)
        owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "1"}
        await cluster.apply(CONFIG_MAPS, "garbage", metadata={"ownerReferences": [owner]})
        await asyncio.sleep(5)
        assert await cluster.get(CONFIG_MAPS, "garbage") is None

    play(story, nodes=0, extensions={f"v1.{group}": extension for group in groups})
    assert not [record for record in caplog.records if record.levelno >= logging.ERROR]
