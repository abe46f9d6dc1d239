"""No answer of an extension apiserver stops a controller, and a failed controller is reported and stops no other."""

import asyncio

from k8sfromscratch.api.registry import DEPLOYMENTS, PODS
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.http.messages import Response
from k8sfromscratch.components.controller_manager.app import run_controllers
from k8sfromscratch.components.controller_manager.controller import Controller, Trigger, own_key
from k8sfromscratch.components.controller_manager.options import Options
from k8sfromscratch.components.controller_manager.table import CONTROLLERS
from k8sfromscratch.core.plan import Plan
from tests.support.faults.virtual import run_virtual


def test_a_failing_controller_is_reported_and_the_others_continue(play, make_workload, monkeypatch):
    is_broken = True

    async def background(enqueue):
        assert not is_broken
        await asyncio.Event().wait()

    async def plan(key, now):
        return Plan()

    def build(context):
        triggers = (Trigger(context.informer(PODS), own_key),)
        return Controller("job-controller", plan, triggers, background=background)

    async def story(cluster):
        nonlocal is_broken
        await cluster.apply(DEPLOYMENTS, "web", make_workload(1))
        await cluster.until(cluster.ready_pods)
        assert list(cluster.env.failures) == ["job-controller: background"]
        is_broken = False
        await asyncio.sleep(70)
        assert not cluster.env.failures

    monkeypatch.setitem(CONTROLLERS, "job-controller", build)
    play(story, nodes=1)


def test_a_controller_that_cannot_fill_its_caches_is_unhealthy():
    async def refuse(request):
        return Response(429, b"Too many requests")

    async def main(env):
        checks, options = {}, Options(controllers=("job-controller",))
        task = asyncio.create_task(run_controllers(Client(DirectTransport(refuse, None)), env, options, checks=checks))
        await asyncio.sleep(60)
        assert checks["job-controller"]() is None
        await asyncio.sleep(300)
        assert checks["job-controller"]() == "cannot list jobs.batch, pods"
        task.cancel()

    run_virtual(main)
