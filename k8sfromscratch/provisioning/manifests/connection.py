"""Connects the control host to an apiserver, under its own name."""

import contextlib
import tempfile
from collections.abc import Iterator
from pathlib import Path

import yaml

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.machine_tool.layout import ADMINISTRATOR, API_PORT
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError

ANSWER_S = 5


class NoCluster(ProvisioningError):
    """No apiserver responds. `is_installed` is False if the master has none yet."""

    def __init__(self, message: str, *, is_installed: bool) -> None:
        super().__init__(message)
        self.is_installed = is_installed


@contextlib.contextmanager
def connect(master: Machine) -> Iterator[Path]:
    """Yields a private, temporary kubeconfig for the first address at which an apiserver responds. Raises NoCluster."""
    config = yaml_limits.load(master.remote.read_text(ADMINISTRATOR))
    if not config:
        raise NoCluster(f"{master.name} has no {ADMINISTRATOR}", is_installed=False)
    config["users"][0]["user"] = master.pki.build_own_credentials()
    problems = []
    with tempfile.TemporaryDirectory(prefix="kfs-") as directory, contextlib.ExitStack() as stack:
        kubeconfig = Path(directory) / "kubeconfig"
        kubeconfig.touch(mode=0o600)
        for server in _list_servers(master, stack):
            config["clusters"][0]["cluster"]["server"] = server
            kubeconfig.write_text(yaml.safe_dump(config))
            try:
                Api(kubeconfig, ANSWER_S * master.data.timeout_factor).request("GET", "/api")
            except (OSError, ApiFailure) as error:
                problems.append(f"{server}: {error}")
                continue
            yield kubeconfig
            return
    raise NoCluster(
        Code.NO_APISERVER.mark(f"this host reaches no apiserver ({'; '.join(problems)})"), is_installed=True
    )


def _list_servers(master: Machine, stack: contextlib.ExitStack) -> Iterator[str]:
    """The administrator's kubeconfig comes first, because it contains the ports that a provider publishes."""
    file = master.data.admin_kubeconfig
    clusters = yaml_limits.load(file.read_text())["clusters"] if file.exists() else []
    yield from (cluster["cluster"]["server"] for cluster in clusters)
    if port := stack.enter_context(master.remote.forward_port(API_PORT)):
        yield f"https://127.0.0.1:{port}"
    yield f"https://{master.address}:{API_PORT}"
