"""Role for the cluster's own registry: Debian's `docker-registry` on the first master, if `registry` is set.

    docker push 10.72.1.11:5000/app:1  ─►  registry on master-1  ◄─  image: 10.72.1.11:5000/app:1

Its certificate is from the cluster's CA, which the runtimes of all machines trust for this address. A registry of
our own would have to support every client that pushes images.

Pushing and pulling need a password. Users read it from a Secret of the role `addons`, and kubelets from a file of the role `node`.
"""

from k8sfromscratch.machine_tool.layout import (
    PKI,
    REGISTRY_PORT,
)
from k8sfromscratch.provisioning import system
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.cluster.health_checks import http_check
from k8sfromscratch.provisioning.cluster.logins import USER
from k8sfromscratch.provisioning.files import File, render
from k8sfromscratch.provisioning.operations.decorators import role
from k8sfromscratch.provisioning.operations.files import files
from k8sfromscratch.provisioning.operations.node_bundle import bundle_layers
from k8sfromscratch.provisioning.operations.services import healthy, removed_services, services
from k8sfromscratch.provisioning.operations.units import service
from k8sfromscratch.provisioning.operations.users import build_users_file, users

NAME = system.REGISTRY_USER
"""The name of the service and of its user."""


@role("Registry")
def registry(machine: Machine) -> None:
    """Runs or removes the registry on the first master. Call it on masters, after `pki`."""
    if machine is not machine.deployment.masters[0]:
        return
    if not machine.settings.registry:
        removed_services("No registry", f"{NAME}.service")
        return
    layer = machine.artifacts.registry
    assert layer is not None
    bundle_layers("The registry's program", layer)
    files("The file of its user", [build_users_file("k8sfromscratch-registry", [NAME])])
    users("Its user", [NAME])
    text = render("registry.yaml.j2", address=machine.address, port=REGISTRY_PORT, pki=PKI)
    inputs = [
        File("/etc/docker/registry/config.yml", text, owner=NAME),
        File(f"{PKI}/registry.htpasswd", f"{USER}:{machine.pki.login('registry').hash_password()}\n", owner=NAME),
        *machine.pki.certificate("registry", NAME),
    ]
    services("Registry", service(NAME, inputs, user=NAME, layer=layer.root))
    url = f"https://{machine.address}:{REGISTRY_PORT}/"  # the only page without a password
    healthy("The registry is healthy", http_check(NAME, url, ca=machine.pki.authority().path))
