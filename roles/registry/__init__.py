"""Role for the cluster's own registry: Debian's `docker-registry` on the first master, if `registry` is set.

    docker push 10.89.0.11:5000/app:1  ─►  registry on master-1  ◄─  image: 10.89.0.11:5000/app:1

Its certificate is from the cluster's CA, which the runtimes of all machines trust for this address. A registry of
our own would have to support every client that pushes images.
"""

from pyinfra.context import host

from k8sfromscratch.roles.base import packages
from k8sfromscratch.roles.lib.cluster import get_setting, masters, node_of
from k8sfromscratch.roles.lib.commands import File
from k8sfromscratch.roles.lib.files import files, render
from k8sfromscratch.roles.lib.role import role, select_defaults
from k8sfromscratch.roles.lib.services import healthy, removed_services, services, unit
from k8sfromscratch.roles.pki import REMOTE, authority, certificate

REGISTRY_PORT = 5000
USER, UNIT = "docker-registry", "docker-registry.service"


def has_registry() -> bool:
    return bool(get_setting("registry"))


def registry_address() -> str:
    return masters()[0].address


@role("Registry", data_defaults=select_defaults("patience", "registry"))
def registry() -> None:
    """Runs or removes the registry on the first master. Call it on masters, after `pki`."""
    if node_of(host) != masters()[0]:
        return
    if not has_registry():
        removed_services(name="No registry", units=[UNIT])
        return
    packages(name="The registry's package", wanted=[USER])
    config = File(
        "/etc/docker/registry/config.yml",
        render("registry.yaml.j2", address=registry_address(), port=REGISTRY_PORT, pki=REMOTE),
        owner=USER,
        group=USER,
    )
    wanted = [config, *certificate("registry", at="registry", owner=USER)]
    files(name="The registry's configuration", wanted=wanted)
    services(name="Registry", units={UNIT: unit("docker-registry.service.j2", reads=wanted, user=USER)})
    url = f"https://{registry_address()}:{REGISTRY_PORT}/v2/"
    healthy(name="The registry is healthy", units={UNIT: f"http {url} {authority().path}"})
