"""What the services of a fake machine run with: the units that the roles have written, and the files that these name."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property, lru_cache
from typing import NamedTuple

from cryptography.hazmat.primitives import hashes

from k8sfromscratch.core.lifecycle.renewal import find_certificate
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.model.decisions.rollout import Release
from k8sfromscratch.provisioning.model.decisions.topology import QUOTA_BYTES
from k8sfromscratch.provisioning.operations.units import Service

CACHED_MAX = 4096
"""Of texts. All tests together use fewer different units and certificates."""


class Unit(NamedTuple):
    command: tuple[str, ...]
    flags: Mapping[str, str]
    """By their names without the dashes."""
    inputs: str
    user: str
    paths: tuple[str, ...]
    """The keys, certificates and settings that its flags name."""


@lru_cache(maxsize=CACHED_MAX)
def parse_unit(text: str) -> Unit:
    service = Service("", text)
    flags = dict(word[2:].partition("=")[::2] for word in service.command if word.startswith("--"))
    user = re.search(r"(?m)^User=(.+)", text)
    paths = re.findall(rf"--[\w-]+=({layout.KUBERNETES}/\S+\.\w+)", text)
    inputs = service.inputs if "KFS_INPUTS" in text else ""
    return Unit(service.command, flags, inputs, user[1] if user else "root", tuple(dict.fromkeys(paths)))


@dataclass(frozen=True)
class Process:
    text: str
    """Its unit."""
    code: Release | None
    files: Mapping[str, str]
    """The files of its flags, as they were at its start. It lacks those that its user could not read."""

    @cached_property
    def unit(self) -> Unit:
        return parse_unit(self.text)

    @cached_property
    def lacks_files(self) -> bool:
        return len(self.files) < len(self.unit.paths)

    def _read(self, flag: str) -> str:
        return self.files.get(self.unit.flags.get(flag, ""), "")

    # etcd

    @cached_property
    def peer_address(self) -> str:
        return _find_hosts(self.unit.flags["listen-peer-urls"])[0]

    @property
    def quota_bytes(self) -> int:
        return int(self.unit.flags.get("quota-backend-bytes", QUOTA_BYTES))

    # The apiserver

    @property
    def secret_keys(self) -> tuple[str, ...]:
        """The first one encrypts."""
        return find_secret_keys(self._read("encryption-provider-config"))

    @property
    def authority(self) -> str:
        return self._read("client-ca-file")

    # The kubelet and the balancer

    @property
    def node_name(self) -> str:
        return self.unit.flags["hostname-override"]

    @property
    def node_address(self) -> str:
        return self.unit.flags["node-ip"]

    @property
    def certificate(self) -> tuple[datetime, str]:
        """The beginning of its client certificate, and the fingerprint."""
        return _identify(self._read("kubeconfig"))

    @property
    def apiservers(self) -> tuple[str, ...]:
        """The addresses that it connects to. 127.0.0.1 is the machine's balancer."""
        return _find_hosts(self.unit.flags.get("backends") or self._read("kubeconfig"))


@lru_cache(maxsize=CACHED_MAX)
def _find_hosts(text: str) -> tuple[str, ...]:
    return tuple(re.findall(r"(\d+\.\d+\.\d+\.\d+):\d+", text))


@lru_cache(maxsize=CACHED_MAX)
def find_secret_keys(configuration: str) -> tuple[str, ...]:
    return tuple(re.findall(r"secret: (\S+)", configuration))


@lru_cache(maxsize=CACHED_MAX)
def _identify(kubeconfig: str) -> tuple[datetime, str]:
    certificate = find_certificate(kubeconfig)
    assert certificate is not None, "the kubeconfig has no certificate"
    return certificate.not_valid_before_utc, certificate.fingerprint(hashes.SHA256()).hex()
