"""Connects the control host to an apiserver, with the administrator's credentials of the current host, a master."""

import contextlib
import tempfile
from collections.abc import Iterator
from pathlib import Path

import yaml
from pyinfra.context import ctx_host, host

from k8sfromscratch.provisioning.connections.port_forward import forward_port
from k8sfromscratch.provisioning.errors import LabError
from k8sfromscratch.roles.addons import ADMINISTRATOR
from k8sfromscratch.roles.addons.apply import Api, ApiFailure
from k8sfromscratch.roles.lib.cluster import API_PORT, node_of
from k8sfromscratch.roles.lib.remote import run_on
from k8sfromscratch.roles.lib.services import get_patience

ANSWER_S = 5


class NoCluster(LabError):
    """No apiserver responds. `is_installed` is False if the master has none yet."""

    def __init__(self, message: str, *, is_installed: bool) -> None:
        super().__init__(message)
        self.is_installed = is_installed


@contextlib.contextmanager
def connect() -> Iterator[Path]:
    """Yields a private, temporary kubeconfig for the first address at which an apiserver responds. Raises NoCluster."""
    read = run_on(ctx_host.get(), f"cat {ADMINISTRATOR}", check=False)
    if not read.succeeded:
        raise NoCluster(f"{ADMINISTRATOR} of {node_of(host).name} cannot be read: {read.stderr}", is_installed=False)
    config, problems = yaml.safe_load(read.stdout), []
    with tempfile.TemporaryDirectory(prefix="kfs-") as directory, contextlib.ExitStack() as stack:
        kubeconfig = Path(directory) / "kubeconfig"
        kubeconfig.touch(mode=0o600)
        for server in _list_servers(stack):
            config["clusters"][0]["cluster"]["server"] = server
            kubeconfig.write_text(yaml.safe_dump(config))
            try:
                Api(kubeconfig, ANSWER_S * get_patience()).request("GET", "/api")
            except (OSError, ApiFailure) as error:
                problems.append(f"{server}: {error}")
                continue
            yield kubeconfig
            return
    raise NoCluster(f"this host reaches no apiserver ({'; '.join(problems)})", is_installed=True)


def _list_servers(stack: contextlib.ExitStack) -> Iterator[str]:
    """The administrator's kubeconfig comes first, because it contains the ports that a provider publishes."""
    file = Path(host.data.admin_kubeconfig)
    clusters = yaml.safe_load(file.read_text())["clusters"] if file.exists() else []
    yield from (each["cluster"]["server"] for each in clusters)
    if port := stack.enter_context(forward_port(host.connector, API_PORT)):
        yield f"https://127.0.0.1:{port}"
    yield f"https://{node_of(host).address}:{API_PORT}"
