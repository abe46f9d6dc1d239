"""Reads the environment variables and files of a real container, with the functions of the kubelet.

They come from the API and not from the container, which may have no shell or may not start.

The program does not get the variables that describe the image, such as `PATH`, `HOME` and `PYTHONPATH`. The files are
copies in memory from the time of its start. The token is valid for 8 hours. Other volumes are left out, with a message.
If such a path is in the user's working, home or temporary folder, an empty file or folder remains there. If it is
elsewhere and does not exist, its nearest existing folder is a copy in memory: files that the program creates directly
there end with it.
"""

import os
import posixpath
from collections.abc import Mapping
from dataclasses import dataclass, field

from k8sfromscratch.api import registry
from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.client import Client
from k8sfromscratch.components.kubelet.decisions import volumes
from k8sfromscratch.core.containers.environment import Sources, build_environment, expand, find_references
from k8sfromscratch.tools.develop.mounted_files import Files
from k8sfromscratch.tools.develop.session import report

TOKEN_LIFETIME_S = 8 * 3600
"""A working day, because the command does not renew files."""
LOCAL_VARIABLES = (
    *("PATH", "HOME", "SHELL", "TMPDIR", "USER", "LD_LIBRARY_PATH", "LD_PRELOAD", "KUBECONFIG"),
    *("CLASSPATH", "GOPATH", "GOROOT", "JAVA_HOME", "NODE_PATH", "PYTHONHOME", "PYTHONPATH", "VIRTUAL_ENV"),
)
"""They describe the image, and would keep local programs from starting."""


@dataclass(frozen=True, slots=True)
class Container:
    variables: Mapping[str, str] = field(default_factory=dict)
    mounts: Mapping[str, Files] = field(default_factory=dict)


async def read_container(client: Client, pod: Object, container: Object) -> Container:
    """Prints a line for each volume that it leaves out. Raises ConfigError, ApiError and TransportError."""
    namespace = pod["metadata"]["namespace"]
    by_name = {volume["name"]: volume for volume in pod["spec"].get("volumes") or ()}
    mounted = []
    for mount in container.get("volumeMounts") or ():
        volume = by_name[mount["name"]]
        has_objects = any(kind in volume for kind in volumes.FROM_OBJECTS)
        if has_objects and not volumes.trust_references(volume) and not volumes.certificate_sources(volume):
            mounted.append((mount, volume))
        else:
            report(f"the program does not get the volume {volume['name']} at {mount['mountPath']}")

    found: dict[str, dict[str, Object]] = {"ConfigMap": {}, "Secret": {}}
    for reference in {*find_references(container), *(r for _, v in mounted for r in volumes.volume_references(v))}:
        resource = registry.SECRETS if reference.kind == "Secret" else registry.CONFIG_MAPS
        try:
            found[reference.kind][reference.name] = await client.get(resource, reference.name, namespace)
        except NotFound:
            continue
    requests = {request for _, volume in mounted for request in volumes.token_requests(volume)}
    tokens = {request: await _request_token(client, pod, request.audience) for request in requests}

    pod_ips, host_ips = (tuple(each["ip"] for each in status_of(pod).get(key) or ()) for key in ("podIPs", "hostIPs"))
    # Limits that the container does not set are those of the machine on which it runs.
    memory_bytes = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    machine = {"cpu": str(os.cpu_count() or 1), "memory": str(memory_bytes)}
    services = (await client.list(registry.SERVICES, namespace))["items"]
    config_maps, secrets = found["ConfigMap"], found["Secret"]
    variables = build_environment(
        pod, container, Sources(config_maps, secrets, services, {}, pod_ips, host_ips, machine)
    )
    sources = volumes.VolumeSources(config_maps, secrets, tokens, {}, {}, pod_ips, host_ips, machine)
    mounts = {}
    for mount, volume in mounted:
        part = mount.get("subPath") or expand(mount.get("subPathExpr", ""), variables)
        files = volumes.build_volume_files(pod, volume, sources)
        mounts[posixpath.normpath(f"/{mount['mountPath'].lstrip('/')}")] = _select(files, part.strip("/"))
    return Container({name: value for name, value in variables.items() if name not in LOCAL_VARIABLES}, mounts)


async def _request_token(client: Client, pod: Object, audience: str) -> str:
    spec = {"expirationSeconds": TOKEN_LIFETIME_S, "audiences": [audience] if audience else []}
    answer = await client.create(
        registry.SERVICE_ACCOUNTS,
        {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": spec},
        namespace=pod["metadata"]["namespace"],
        name=pod["spec"].get("serviceAccountName") or "default",
        subresource="token",
    )
    return str(answer["status"]["token"])


def _select(files: Mapping[str, volumes.File], part: str) -> Files:
    """Returns the file or directory `part` of a volume, or all files if `part` is empty."""
    return {
        path.removeprefix(part).lstrip("/"): (file.content, file.mode)
        for path, file in files.items()
        if not part or path == part or path.startswith(f"{part}/")
    }
