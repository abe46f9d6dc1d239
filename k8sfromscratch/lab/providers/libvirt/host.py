"""Client for libvirt with the operations that the provider needs. All can be repeated and do only what is missing.

libvirt's bindings block in C, which would stop all of pyinfra's greenlets, so each call runs in gevent's thread pool.
The bindings are imported at the first use, because pyinfra always loads this package and most labs do not use libvirt.
Volumes are filled through libvirt's streams, which also works with a remote host.
"""

import logging
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import cached_property
from os.path import normpath
from pathlib import Path
from typing import Any, TypeVar, cast
from xml.etree import ElementTree

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from k8sfromscratch.provisioning.errors import CommandFailed, LabError, MissingTool
from k8sfromscratch.provisioning.paths import PACKAGE

log = logging.getLogger(__name__)

NAMESPACE = "https://k8sfromscratch.dev/lab"
"""XML namespace of the metadata element that names the lab which created a domain or network."""

SENT_AT_ONCE_BYTES = 1 << 18

T = TypeVar("T")

_templates = Environment(
    loader=FileSystemLoader(PACKAGE / "templates" / "libvirt"), undefined=StrictUndefined, autoescape=True
)


def render(template: str, **values: object) -> str:
    return _templates.get_template(f"{template}.xml.j2").render(namespace=NAMESPACE, **values)


@dataclass(frozen=True)
class Host:
    """The libvirt daemon at a URI. Methods raise CommandFailed with libvirt's error message."""

    uri: str

    # -- connection

    @cached_property
    def _connection(self) -> Any:
        libvirt = _bindings()
        # By default libvirt prints all errors to standard error, including expected ones.
        libvirt.registerErrorHandler(lambda context, error: None, None)
        try:
            return _run_in_thread(lambda: libvirt.open(self.uri))
        except libvirt.libvirtError as error:
            raise MissingTool(
                f"libvirt does not respond at {self.uri}: {error}. Start libvirtd (`systemctl start libvirtd`)"
                " and check that you may use it (group libvirt), or set `libvirt_uri`"
            ) from error

    def capabilities(self) -> str:
        return str(self._call("capabilities", self._connection.getCapabilities))

    # -- networks

    def ensure_network(self, name: str, lab: str, xml: str) -> None:
        """Creates and starts the network. Raises LabError if a network with this name exists that this lab did not
        create.
        """
        network = self._find("network", lambda: self._connection.networkLookupByName(name))
        if network is None:
            network = self._call(f"network {name}", lambda: self._connection.networkDefineXML(xml))
        elif not _is_from_lab(self._call(f"network {name}", network.XMLDesc), lab):
            raise LabError(
                f"libvirt has a network {name!r} that this lab did not create: remove it, or set another `name`"
            )
        if not self._call(f"network {name}", network.isActive):
            try:
                self._call(f"network {name}", network.create)
            except CommandFailed as error:
                if "already in use by interface" not in str(error):
                    raise
                raise CommandFailed(
                    f"{error}: the bridge was left by a libvirtd that was killed, or belongs to another network: "
                    "delete it with `ip link delete` if nothing uses it, or set another `name`"
                ) from error

    def remove_network(self, name: str, lab: str) -> None:
        """Removes the network if this lab created it."""
        network = self._find("network", lambda: self._connection.networkLookupByName(name))
        if network is None or not _is_from_lab(self._call(f"network {name}", network.XMLDesc), lab):
            return
        if self._call(f"network {name}", network.isActive):
            self._call(f"network {name}", network.destroy)
        self._call(f"network {name}", network.undefine)

    # -- volumes

    def check_pool(self, name: str, path: str) -> None:
        """Raises LabError if a pool with this name exists in another directory. A pool does not store which lab created
        it, and removing the lab deletes all its volumes.
        """
        pool = self._find("storage pool", lambda: self._connection.storagePoolLookupByName(name))
        existing = (
            None
            if pool is None
            else ElementTree.fromstring(self._call(f"storage pool {name}", lambda: pool.XMLDesc(0))).findtext(
                "target/path", ""
            )
        )
        if existing is not None and normpath(existing) != normpath(path):
            raise LabError(
                f"libvirt has a storage pool {name!r} in {existing}, not in {path}: destroy the lab if it is ours,"
                " otherwise remove it or set another `name`"
            )

    def ensure_pool(self, name: str, xml: str) -> None:
        if self._find("storage pool", lambda: self._connection.storagePoolLookupByName(name)) is None:
            self._call(f"storage pool {name}", lambda: self._connection.storagePoolDefineXML(xml, 0))
        self.start_pool(name)

    def start_pool(self, name: str) -> None:
        """Starts the pool if it exists. Stopped pools cannot be read or changed, and all are stopped after a restart of
        the host.
        """
        pool = self._find("storage pool", lambda: self._connection.storagePoolLookupByName(name))
        if pool is not None and not self._call(f"storage pool {name}", pool.isActive):
            self._call(f"storage pool {name}", lambda: pool.build(0))
            self._call(f"storage pool {name}", lambda: pool.create(0))

    def free_bytes(self, pool: str) -> int:
        """Returns the current free space. Other programs write to the same file system."""

        def read_free_bytes() -> int:
            found = self._pool(pool)
            found.refresh(0)
            return int(found.info()[3])

        return self._call(f"storage pool {pool}", read_free_bytes)

    def volume_path(self, pool: str, name: str) -> str | None:
        found = self._find("volume", lambda: self._pool(pool).storageVolLookupByName(name))
        return None if found is None else str(self._call(f"volume {name}", found.path))

    def create_volume(self, pool: str, name: str, *, format: str, capacity_bytes: int, backing: str = "") -> str:
        """Creates a volume, which must not exist. Returns its path on the host."""
        xml = render("volume", volume=name, format=format, capacity_bytes=capacity_bytes, backing=backing)
        new_volume = self._call(f"volume {name}", lambda: self._pool(pool).createXML(xml, 0))
        return str(self._call(f"volume {name}", new_volume.path))

    def fill_volume(self, pool: str, name: str, content: Iterable[bytes]) -> None:
        def send() -> None:
            stream = self._connection.newStream(0)
            self._pool(pool).storageVolLookupByName(name).upload(stream, 0, 0, 0)
            try:
                for chunk in content:
                    rest = memoryview(chunk)
                    while rest:
                        rest = rest[stream.send(bytes(rest)) :]
                stream.finish()
            except BaseException:
                stream.abort()
                raise

        self._call(f"volume {name}", send)

    def volumes(self, pool: str) -> list[str]:
        found = self._find("storage pool", lambda: self._connection.storagePoolLookupByName(pool))
        if found is None or not self._call(f"storage pool {pool}", found.isActive):
            return []
        self._call(f"storage pool {pool}", lambda: found.refresh(0))
        return list(self._call(f"storage pool {pool}", found.listVolumes))

    def remove_volume(self, pool: str, name: str) -> None:
        volume = self._find("volume", lambda: self._pool(pool).storageVolLookupByName(name))
        if volume is not None:
            self._call(f"volume {name}", lambda: volume.delete(0))

    def remove_pool(self, name: str) -> None:
        """Removes the pool and its directory, which must be empty."""
        pool = self._find("storage pool", lambda: self._connection.storagePoolLookupByName(name))
        if pool is None:
            return
        if self._call(f"storage pool {name}", pool.isActive):
            self._call(f"storage pool {name}", pool.destroy)
            self._call(f"storage pool {name}", lambda: pool.delete(0))
        self._call(f"storage pool {name}", pool.undefine)

    # -- domains

    def ensure_domain(self, name: str, lab: str, xml: str) -> bool:
        """Creates and starts the domain. Returns false if it was already running.

        Raises LabError if a domain with this name exists that this lab did not create.
        """
        domain = self._find("domain", lambda: self._connection.lookupByName(name))
        if domain is not None and not _is_from_lab(self._call(f"domain {name}", domain.XMLDesc), lab):
            raise LabError(
                f"libvirt has a domain {name!r} that this lab did not create: remove it, or set another `name`"
            )
        if domain is None:
            domain = self._call(f"domain {name}", lambda: self._connection.defineXML(xml))
        if self._call(f"domain {name}", domain.isActive):
            return False
        self._call(f"domain {name}", domain.create)
        return True

    def multiply_processor_weight(self, name: str, factor: int) -> None:
        """Gives a domain that has just started `factor` times as much processor time as others if the host is busy.

        A libvirt that runs as a user has no weights, and keeps all domains equal.
        """
        domain = self._connection.lookupByName(name)
        try:
            shares = self._call(f"domain {name}", domain.schedulerParameters)["cpu_shares"]
            self._call(f"domain {name}", lambda: domain.setSchedulerParameters({"cpu_shares": factor * shares}))
        except (CommandFailed, KeyError) as error:
            log.info("domain %s has the same processor weight as others: %s", name, error)

    def domain_runs(self, name: str) -> bool:
        domain = self._find("domain", lambda: self._connection.lookupByName(name))
        return domain is not None and bool(self._call(f"domain {name}", domain.isActive))

    def shut_down(self, name: str) -> None:
        """Requests a shutdown. The guest may take some time or ignore it."""
        domain = self._find("domain", lambda: self._connection.lookupByName(name))
        if domain is not None and self._call(f"domain {name}", domain.isActive):
            self._call(f"domain {name}", domain.shutdown)

    def power_off(self, name: str) -> None:
        domain = self._find("domain", lambda: self._connection.lookupByName(name))
        if domain is not None and self._call(f"domain {name}", domain.isActive):
            self._call(f"domain {name}", domain.destroy)

    def remove_domain(self, name: str, lab: str) -> None:
        """Removes the domain if this lab created it."""
        domain = self._find("domain", lambda: self._connection.lookupByName(name))
        if domain is None or not _is_from_lab(self._call(f"domain {name}", domain.XMLDesc), lab):
            return
        self.power_off(name)
        self._call(f"domain {name}", domain.undefine)

    # -- calls

    def _pool(self, name: str) -> Any:
        return self._connection.storagePoolLookupByName(name)

    def _call(self, description: str, work: Callable[[], T]) -> T:
        try:
            return _run_in_thread(work)
        except _bindings().libvirtError as error:
            raise CommandFailed(f"libvirt at {self.uri}: {description}: {error}") from error

    def _find(self, description: str, look_up: Callable[[], T]) -> T | None:
        """Returns the result of `look_up`, or None if libvirt reports that the object does not exist."""
        libvirt = _bindings()
        absent = {
            libvirt.VIR_ERR_NO_DOMAIN,
            libvirt.VIR_ERR_NO_NETWORK,
            libvirt.VIR_ERR_NO_STORAGE_POOL,
            libvirt.VIR_ERR_NO_STORAGE_VOL,
        }
        try:
            return _run_in_thread(look_up)
        except libvirt.libvirtError as error:
            if error.get_error_code() in absent:
                return None
            raise CommandFailed(f"libvirt at {self.uri}: {description}: {error}") from error


def read_in_chunks(file: Path) -> Iterable[bytes]:
    with file.open("rb") as stream:
        while chunk := stream.read(SENT_AT_ONCE_BYTES):
            yield chunk


def _is_from_lab(xml: str, lab: str) -> bool:
    return f'xmlns="{NAMESPACE}">{lab}<' in xml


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


def _bindings() -> Any:
    try:
        import libvirt
    except ImportError as error:
        raise MissingTool(
            "libvirt's Python bindings are missing: run `make libvirt-python`, or pip install libvirt-python (needs"
            " libvirt-dev, pkg-config and a C compiler)"
        ) from error
    return libvirt
