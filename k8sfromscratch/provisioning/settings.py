"""Types and checks of the settings that every cluster has, in the lab and on your own machines."""

import shlex
from pathlib import Path
from typing import Literal

from k8sfromscratch.core.configuration_model import ConfigurationModel
from k8sfromscratch.core.network.load_balancers.address_pools import parse_range

ControlPlane = Literal["separate", "single"]
ContainerRuntime = Literal["containerd", "docker"]
Backend = Literal["vxlan", "host-gw", "wireguard"]
CgroupDriver = Literal["cgroupfs", "systemd"]


def check_odd(masters: int) -> None:
    """Raises ValueError if the number of masters is even. pydantic's validators expect this exception."""
    if masters % 2 == 0:
        raise ValueError(
            f"{masters} masters tolerate no more failures than {masters - 1}, but one more can"
            " fail: choose an odd number"
        )


def check_ranges(ranges: str) -> str:
    """Raises ValueError if `ranges` is not a comma-separated list of networks and `FIRST-LAST`. It may be empty."""
    for text in filter(None, ranges.split(",")):
        parse_range(text)
    return ranges


def check_authentication(path: str) -> str:
    """Returns the absolute path of an AuthenticationConfiguration, or "" if `path` is empty.

    Raises ValueError if the apiserver would not start with the file.
    """
    if not path:
        return ""
    # Imported here: the expressions' compiler loads slowly, and few clusters have such a file.
    from k8sfromscratch.core.apiserver.authn.configuration import AuthenticationConfiguration

    return _check_file(path, AuthenticationConfiguration)


def check_kubelet_flags(text: str) -> str:
    """Raises ValueError if a kubelet would reject these flags."""
    if text:
        from k8sfromscratch.component_base.flags import FlagError
        from k8sfromscratch.components.kubelet.config import KubeletFlags  # few clusters have such flags

        needed = ("kubeconfig", "tls-cert-file", "tls-private-key-file", "client-ca-file")
        try:
            KubeletFlags.parse([*(f"--{flag}=x" for flag in needed), *shlex.split(text)])
        except FlagError as error:
            raise ValueError(str(error)) from error
    return text


def check_scheduler(path: str) -> str:
    """Returns the absolute path of a KubeSchedulerConfiguration, or "" if `path` is empty.

    Raises ValueError if the scheduler would not start with the file.
    """
    if not path:
        return ""
    from k8sfromscratch.core.scheduler.configuration import KubeSchedulerConfiguration

    return _check_file(path, KubeSchedulerConfiguration)


def _check_file(path: str, model: type[ConfigurationModel]) -> str:
    from k8sfromscratch.component_base.configuration_file import decode_yaml, read_content

    file = Path(path).expanduser().absolute()
    model.parse(decode_yaml(read_content(file)))
    return str(file)
