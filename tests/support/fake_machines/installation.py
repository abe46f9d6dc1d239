"""What `templates/scripts/installation.sh` finds in the units and keys of a fake machine. The real parser reads it."""

import hashlib
from collections.abc import Iterator, Mapping
from functools import lru_cache

from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.connections.installation import Installation, parse_installation
from k8sfromscratch.provisioning.model import fingerprints
from tests.support.fake_machines.processes import CACHED_MAX, find_secret_keys
from tests.support.fake_machines.system import SYSTEMD, name_service

SERVICES = (
    "etcd",
    "kube-apiserver",
    "kube-controller-manager",
    "kubelet",
    "kube-proxy",
    "flanneld",
    "apiserver-balancer",
)
PATHS = (
    *(f"{SYSTEMD}{name}.service" for name in SERVICES),
    *(f"{layout.PKI}/{name}" for name in (*fingerprints.CERTIFICATES, *fingerprints.SHIPPED_KEYS)),
    layout.ENCRYPTION,
)


def read_files(files: Mapping[str, str]) -> Installation:
    """Returns the fields that depend only on files."""
    return _parse(tuple((path, files[path]) for path in PATHS if path in files))


@lru_cache(maxsize=CACHED_MAX)
def _parse(files: tuple[tuple[str, str], ...]) -> Installation:
    return parse_installation(["uid=0", *(line for path, text in files for line in _describe(path, text))], {})


def _describe(path: str, text: str) -> Iterator[str]:
    name = path.removeprefix(f"{layout.PKI}/")
    if service := name_service(path):
        yield from (f"unit={service}:{line}" for line in text.splitlines() if line.startswith(("  ", "Environment")))
    elif name in fingerprints.CERTIFICATES:
        yield f"certificate={name} " + text.replace("\n", "|")
    elif path == layout.ENCRYPTION:
        yield _describe_key(fingerprints.ENCRYPTION_KEY, "".join(find_secret_keys(text)))
    else:
        yield _describe_key(name, text)


def _describe_key(name: str, text: str) -> str:
    return f"key={name} {hashlib.sha256(''.join(text.split()).encode()).hexdigest()} -"
