"""Helpers that several tests share. Subject: controller manager, runner."""

from prometheus_client import CollectorRegistry

from k8sfromscratch.client import Client, DirectTransport, EventRecorder
from k8sfromscratch.components.controller_manager.controller import Controller
from k8sfromscratch.components.controller_manager.metrics import WorkQueueMetrics
from k8sfromscratch.components.controller_manager.runner import Runner
from k8sfromscratch.core.identity.access import LOOPBACK


async def reject(request):
    raise AssertionError("the plans have no steps")


def build_runner(env, plan, workers=1, handle=reject, **options):
    client = Client(DirectTransport(handle, LOOPBACK))
    controller = Controller("test", plan, first_keys=("key",), **options)
    return Runner(
        controller,
        client,
        env,
        EventRecorder(client, "test", env),
        WorkQueueMetrics(CollectorRegistry()),
        workers=workers,
    )
