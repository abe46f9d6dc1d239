"""Lets an apiserver start without most of the default objects of a cluster, which take three quarters of its start."""

from k8sfromscratch.components.apiserver.bootstrap.hooks import ROLES_HOOK
from k8sfromscratch.components.apiserver.server import ApiServer

_OMITTED_HOOKS = (ROLES_HOOK[0], "priority-and-fairness-config-producer")


def omit_default_objects(server: ApiServer) -> ApiServer:
    """Changes and returns a server that has not started yet.

    It creates no roles, flow schemas, APIServices and Service `kubernetes`. It still creates the namespaces, the priority
    classes and the ServiceCIDR. Members of system:masters and nodes have their usual rights. All other users have only
    the rights that the test grants, so a test of the default roles needs a complete server.
    """

    async def register_nothing() -> None:
        pass

    server._hooks = tuple((name, hook) for name, hook in server._hooks if name not in _OMITTED_HOOKS)
    for name in _OMITTED_HOOKS:
        server.health.hooks_pending.remove(name)
    server._aggregation_controller.register_local = register_nothing  # type: ignore[method-assign]
    server.options.advertise = None
    return server
