"""Connects to the Docker daemon that the program `docker` would use, and turns its errors into messages for the user."""

import logging
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any
from urllib.parse import urlsplit

import docker
from docker.errors import APIError, DockerException, NotFound
from docker.models.containers import Container
from requests import RequestException

from k8sfromscratch.provisioning.errors import CommandFailed, MissingTool
from k8sfromscratch.provisioning.providers import seed

log = logging.getLogger(__name__)

API_VERSION_MIN = (1, 41)
"""Docker 20.10, the first release with cgroup namespaces."""
RELEASES_MIN = {"Docker": "20.10", "Podman": "4"}
REQUEST_TIMEOUT_S = 900
"""Docker responds to a commit only after it has copied all files."""
LOG_LINES = 25
LOCAL_HOSTS = ("localhost", "127.0.0.1", "::1")

CLUSTER_LABEL = "io.k8sfromscratch.cluster"
"""All containers, volumes and networks of a lab have this label, with the lab's name."""
IMAGE_LABEL = "io.k8sfromscratch.image"
"""All images that a lab builds have this label."""


def connect(podman_url: str = "") -> docker.DockerClient:
    """Returns a client for Podman, or for DOCKER_HOST or the current context. Raises MissingTool if the daemon cannot run
    machines.
    """
    try:
        if podman_url:
            client = docker.DockerClient(podman_url, timeout=REQUEST_TIMEOUT_S, use_ssh_client=True)
        else:
            client = docker.from_env(timeout=REQUEST_TIMEOUT_S, use_ssh_client=True)
        info = client.info()
    except (DockerException, RequestException) as error:
        if podman_url:
            raise MissingTool(
                f"Podman does not respond at {podman_url}: start it, on macOS with `podman machine start` ({error})"
            ) from error
        if "Permission denied" in str(error):
            raise MissingTool(
                "this user may not use Docker: add it to the group `docker` and sign in again, or use sudo"
            ) from error
        raise MissingTool(
            "Docker does not respond: install and start it, and check that `docker info` works with the same"
            f" DOCKER_HOST and context ({error})"
        ) from error
    if problem := find_problem(client.api.base_url, client.api.api_version, info, "Podman" if podman_url else "Docker"):
        client.close()
        raise MissingTool(problem)
    return client


def find_problem(url: str, api_version: str, info: Mapping[str, Any], engine: str = "Docker") -> str:
    """Returns why this daemon cannot run machines, or "". `info` is the response to `docker info`."""
    if urlsplit(url).hostname not in LOCAL_HOSTS:
        return (
            f"{engine} runs on another host, so this host cannot reach the ports that the machines publish: run the"
            " command there, or unset DOCKER_HOST and use the context `default`"
        )
    if info.get("OSType") != "linux":
        return "Docker runs Windows containers: switch it to Linux containers"
    if tuple(map(int, api_version.split("."))) < API_VERSION_MIN:
        return f"{engine} {info.get('ServerVersion')} is too old: install {RELEASES_MIN[engine]} or later"
    if "name=rootless" in (info.get("SecurityOptions") or ()):
        return describe_rootless(engine)
    return ""


def describe_rootless(engine: str) -> str:
    remedies = {
        "Docker": "use a daemon that runs as root (`docker context use default`)",
        "Podman": "run the command with sudo, or on macOS `podman machine set --rootful`",
    }
    return f"rootless {engine} is not supported, because the kubelet needs root: {remedies[engine]}"


@contextmanager
def explained(action: str) -> Iterator[None]:
    """Raises CommandFailed for errors of Docker and Podman. `action` completes the sentence "… cannot"."""
    try:
        yield
    except (DockerException, RequestException) as error:
        reason = error.explanation if isinstance(error, APIError) else error
        raise CommandFailed(f"the container engine cannot {action}: {reason}") from error


def find_container(client: docker.DockerClient, name: str) -> Container | None:
    try:
        return client.containers.get(name)
    except NotFound:
        return None


def cut_power(container: Container) -> None:
    """Silences the machine and kills it. The kernel would otherwise close its connections."""
    try:
        if container.status == "paused":
            container.unpause()
        status, output = container.exec_run(["ip", "link", "set", "eth0", "down"])
        problem = output.decode(errors="replace").strip() if status else ""
    except (APIError, RequestException) as error:
        problem = str(error)
    if problem:
        log.warning("%s may close its connections, because its network cannot be cut: %s", container.name, problem)
    container.kill()


def remove_container(client: docker.DockerClient, name: str) -> None:
    with suppress(NotFound):
        client.api.remove_container(name, force=True)


def has_image(client: docker.DockerClient, name: str) -> bool:
    try:
        client.api.inspect_image(name)
    except NotFound:
        return False
    return True


def read_log(container: Container) -> str:
    return str(container.logs(tail=LOG_LINES).decode(errors="replace").strip())


def derive_image(
    client: docker.DockerClient,
    source: str,
    target: str,
    script: str,
    *,
    container_name: str,
    files: Mapping[str, tuple[int, bytes]] | None = None,
    **options: Any,
) -> None:
    """Runs a shell script in a container of the image `source`, and saves the result as the image `target`.

    `options` are those of `containers.create`. Removes the container that a killed run has left under the same name.
    Raises CommandFailed with the end of the output if the script fails.
    """
    remove_container(client, container_name)
    container = client.containers.create(
        source, entrypoint=["/bin/sh", "-ec"], command=[script], name=container_name, **options
    )
    try:
        if files:
            container.put_archive("/", seed.archive(files))
        container.start()
        if status := client.api.wait(container.id, timeout=None)["StatusCode"]:
            raise CommandFailed(f"building the image {target} ended with {status}:\n{read_log(container)}")
        repository, _, tag = target.partition(":")
        container.commit(repository, tag, changes=[f"LABEL {IMAGE_LABEL}=true"])
    finally:
        remove_container(client, container_name)
