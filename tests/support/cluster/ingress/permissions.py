"""Gives tests the identity and the permissions that the controller has in a cluster."""

from k8sfromscratch.api.registry import find_kind
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.components.apiserver.server import ApiServer
from k8sfromscratch.core.identity.access import LOOPBACK, UserInfo
from k8sfromscratch.machine_tool.api import read_manifests
from k8sfromscratch.provisioning.files import render

CONTROLLER = UserInfo("system:serviceaccount:kube-system:ingress-nginx", ("system:authenticated",))


async def connect_controller(server: ApiServer) -> Client:
    """Applies the roles and policies of the manifest. Its Role also applies to the namespace `default`."""
    client = Client(DirectTransport(server.handle, LOOPBACK))
    for manifest in read_manifests(render("manifests/ingress.yaml.j2", image="i")):
        if manifest["apiVersion"].startswith(("rbac.", "admissionregistration.")):
            resource = find_kind(manifest["apiVersion"], manifest["kind"])
            await client.create(resource, manifest)
            if resource.namespaced:
                await client.create(resource, manifest | {"metadata": manifest["metadata"] | {"namespace": "default"}})
    return Client(DirectTransport(server.handle, CONTROLLER))
