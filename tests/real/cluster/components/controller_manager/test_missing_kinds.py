"""The scheduler and the controllers work with an apiserver that does not serve an optional kind."""

from k8sfromscratch.api.errors import Forbidden
from k8sfromscratch.api.registry import DEPLOYMENTS, DEVICE_TAINT_RULES
from k8sfromscratch.component_base.http.messages import json_response
from k8sfromscratch.components.apiserver.server import ApiServer
from tests.support.cluster.controller_manager.missing_kinds import GROUP, refuse


def test_pods_run_without_device_taint_rules(play, make_workload, monkeypatch):
    serve, refused = ApiServer.handle, []

    async def handle(server, request):
        if DEVICE_TAINT_RULES.plural in request.path:
            refused.append(request.path)
            return refuse(Forbidden("the role lacks the kind"))
        return json_response({"resources": []}) if request.path == GROUP else await serve(server, request)

    async def story(cluster):
        await cluster.apply(DEPLOYMENTS, "web", make_workload(1))
        await cluster.until(cluster.ready_pods)
        assert refused

    monkeypatch.setattr(ApiServer, "handle", handle)
    play(story, nodes=1)
