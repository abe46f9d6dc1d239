"""Client for libvirt with the operations that the provider needs. All can be repeated and do only what is missing.

libvirt's bindings block in C, which would stop all of pyinfra's greenlets, so each call runs in gevent's thread pool.
The bindings are imported at the first use, because pyinfra always loads this package and most labs do not use libvirt.
`domain` and `storage` have the operations for machines and disks.
"""

import logging
import os
import shutil
import socket
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property, partial
from pathlib import Path
from typing import Any, Literal, TypeVar, cast
from xml.etree import ElementTree

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from k8sfromscratch.provisioning.errors import CommandFailed, MissingTool, ProvisioningError
from k8sfromscratch.provisioning.paths import PACKAGE
from k8sfromscratch.provisioning.shell import attempt

log = logging.getLogger(__name__)

NAMESPACE = "https://k8sfromscratch.dev/lab"
"""XML namespace of the metadata element with the identifier (`owner`) of the lab that created a domain or network."""

SYSTEM_URI = "qemu:///system"
SOCKETS = Path("/run/libvirt")
SYSTEMD = Path("/run/systemd/system")
"""This directory exists if systemd runs the host."""

LOOKUP_METHODS = {"domain": "lookupByName", "network": "networkLookupByName"}
ABSENT_CODES = ("VIR_ERR_NO_DOMAIN", "VIR_ERR_NO_NETWORK", "VIR_ERR_NO_STORAGE_POOL", "VIR_ERR_NO_STORAGE_VOL")

Kind = Literal["domain", "network"]
T = TypeVar("T")

TEMPLATES = Environment(
    loader=FileSystemLoader(PACKAGE / "templates" / "libvirt"), undefined=StrictUndefined, autoescape=True
)


def render(template: str, **values: object) -> str:
    return TEMPLATES.get_template(f"{template}.xml.j2").render(namespace=NAMESPACE, **values)


class _Absent(CommandFailed):
    """libvirt reports that an object does not exist."""


@dataclass(frozen=True)
class Handle:
    """A connection, domain, network, pool or volume. It has the methods of the bindings' object `native`, but runs them
    in a thread. They raise CommandFailed with the `description`.
    """

    description: str
    native: Any

    def __getattr__(self, method: str) -> Callable[..., Any]:
        return partial(self.call, getattr(self.native, method))

    def call(self, function: Callable[..., T], *arguments: Any) -> T:
        libvirt = import_bindings()
        try:
            return _run_in_thread(partial(function, *arguments))
        except libvirt.libvirtError as error:
            is_absent = error.get_error_code() in (getattr(libvirt, code) for code in ABSENT_CODES)
            raise (_Absent if is_absent else CommandFailed)(f"{self.description}: {error}") from error

    def get(self, description: str, method: str, *arguments: Any) -> "Handle":
        """Returns the object that a method looks up or creates."""
        described = Handle(f"{self.description}: {description}", self.native)
        return Handle(described.description, getattr(described, method)(*arguments))

    def find(self, description: str, method: str, name: str) -> "Handle | None":
        with suppress(_Absent):
            return self.get(f"{description} {name}", method, name)
        return None


@dataclass(frozen=True)
class Host:
    """The libvirt daemon at a URI. Methods raise CommandFailed with libvirt's error message.

    `kind` is `domain` or `network`. Both store the `owner`, the identifier of the lab that has created them.
    """

    uri: str

    @property
    def connection(self) -> Handle:
        if isinstance(self._opened, MissingTool):
            raise self._opened
        return self._opened

    def is_reachable(self) -> bool:
        return isinstance(self._opened, Handle)

    @cached_property
    def _opened(self) -> Handle | MissingTool:
        """Also keeps a failure, because each attempt to reach a host without power can take minutes."""
        libvirt = import_bindings()
        # By default libvirt prints all errors to standard error, including expected ones.
        libvirt.registerErrorHandler(lambda context, error: None, None)
        start_daemon(self.uri)
        try:
            return Handle(f"libvirt at {self.uri}", _run_in_thread(lambda: libvirt.open(self.uri)))
        except libvirt.libvirtError as error:
            return MissingTool(describe_unreachable(self.uri, str(error)))

    def list_drivers(self, architecture: str) -> list[str]:
        """Returns the types of domain, such as `kvm` and `qemu`, for an architecture such as `x86_64`."""
        capabilities = ElementTree.fromstring(self.connection.getCapabilities())
        return [domain.attrib["type"] for domain in capabilities.findall(f"guest/arch[@name='{architecture}']/domain")]

    def has_uefi(self, architecture: str, machine_type: str) -> bool:
        capabilities = self.connection.getDomainCapabilities(None, architecture, machine_type, "qemu")
        return ElementTree.fromstring(capabilities).find("os/enum[@name='firmware'][value='efi']") is not None

    def read_memory_mb(self, owner: str) -> int:
        """Returns the host's memory without that of the running domains of other owners."""
        memory_mb = int(self.connection.getInfo()[1])
        for native in self.connection.listAllDomains(import_bindings().VIR_CONNECT_LIST_DOMAINS_ACTIVE):
            domain = Handle(self.connection.description, native)
            with suppress(_Absent):
                memory_mb -= 0 if _is_from_lab(domain.XMLDesc(), owner) else domain.maxMemory() >> 10
        return memory_mb

    def find_own(self, kind: Kind, name: str, owner: str) -> Handle | None:
        found = self.connection.find(kind, LOOKUP_METHODS[kind], name)
        return found if found and _is_from_lab(found.XMLDesc(), owner) else None

    def refuse_foreign(self, kind: Kind, name: str, owner: str) -> None:
        """Raises ProvisioningError if an object with this name exists that this lab did not create."""
        if self.connection.find(kind, LOOKUP_METHODS[kind], name) and not self.find_own(kind, name, owner):
            raise ProvisioningError(describe_foreign(self.uri, kind, name))

    def ensure_network(self, name: str, owner: str, xml: str) -> Handle:
        self.refuse_foreign("network", name, owner)
        found = self.find_own("network", name, owner) or self.connection.get(f"network {name}", "networkDefineXML", xml)
        try:
            if not found.isActive():
                found.create()
        except CommandFailed as error:
            if "already in use by interface" not in str(error):
                raise
            raise CommandFailed(
                f"{error}: the bridge was left by a libvirtd that was killed, or belongs to another network: "
                "delete it with `ip link delete` if nothing uses it, or set another `name`"
            ) from error
        return found

    def remove_network(self, name: str, owner: str) -> None:
        if found := self.find_own("network", name, owner):
            if found.isActive():
                found.destroy()
            found.undefine()


def start_daemon(uri: str) -> None:
    """Starts this host's libvirtd if it does not run, and this user can. `make tools` installs it without starting it."""
    if uri != SYSTEM_URI or os.geteuid() != 0 or _is_listening("libvirt") or _is_listening("virtqemud"):
        return
    for command in _list_start_commands():
        if shutil.which(command[0]) and (result := attempt(command)).returncode != 0:
            log.warning("`%s` failed: %s", " ".join(command), result.stderr.strip())


def _list_start_commands() -> list[list[str]]:
    if SYSTEMD.exists():
        return [["systemctl", "start", "libvirtd"]]
    # libvirtd starts no machine without virtlogd.
    daemons = ["libvirtd"] if _is_listening("virtlogd") else ["virtlogd", "libvirtd"]
    return [[daemon, "--daemon"] for daemon in daemons]


def _is_listening(daemon: str) -> bool:
    """A daemon that was killed leaves its socket."""
    with socket.socket(socket.AF_UNIX) as connection:
        return connection.connect_ex(str(SOCKETS / f"{daemon}-sock")) == 0


def describe_foreign(uri: str, kind: str, name: str) -> str:
    return (
        f"libvirt at {uri} has a {kind} {name!r} that this lab did not create. If it belongs to another lab or program,"
        " set another `name`. Otherwise, remove it with virsh"
    )


def describe_unreachable(uri: str, error: str) -> str:
    commands = _list_start_commands() if uri == SYSTEM_URI else [["systemctl", "start", "libvirtd"]]
    start = "; ".join(" ".join(("sudo", *command)) for command in commands)
    return (
        f"libvirt does not respond at {uri}: {error}. On its host, start it (`{start}`), and check"
        " that you may use it (`sudo adduser $USER libvirt`, then log in again)"
    )


def _is_from_lab(xml: str, owner: str) -> bool:
    return f'xmlns="{NAMESPACE}">{owner}<' in xml


def _run_in_thread(work: Callable[[], T]) -> T:
    """Runs `work` in a thread that greenlets can wait for. The thread returns exceptions as values, because the pool
    would print raised ones.
    """
    from gevent import get_hub

    def run_and_catch() -> tuple[T, None] | tuple[None, Exception]:
        try:
            return work(), None
        except Exception as error:
            return None, error

    result, error = get_hub().threadpool.apply(run_and_catch)
    if error is not None:
        raise error
    return cast("T", result)


def import_bindings() -> Any:
    try:
        import libvirt
    except ImportError as error:
        raise MissingTool(
            "libvirt's Python bindings are missing: run `make libvirt-python`, or pip install libvirt-python (needs"
            " libvirt-dev, pkg-config and a C compiler)"
        ) from error
    return libvirt
