"""Client for libvirt with the operations that the provider needs. All can be repeated and do only what is missing.

libvirt's bindings block in C, which would stop all of pyinfra's greenlets, so each call runs in gevent's thread pool.
The bindings are imported at the first use, because pyinfra always loads this package and most labs do not use libvirt.
Volumes are filled through libvirt's streams, which also works with a remote host.
"""

import logging
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property, partial
from os.path import normpath
from pathlib import Path
from typing import Any, Literal, TypeVar, cast
from xml.etree import ElementTree

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from k8sfromscratch.provisioning.errors import CommandFailed, LabError, MissingTool
from k8sfromscratch.provisioning.paths import PACKAGE

log = logging.getLogger(__name__)

NAMESPACE = "https://k8sfromscratch.dev/lab"
"""XML namespace of the metadata element that names the lab which created a domain or network."""

SENT_AT_ONCE_BYTES = 1 << 18

LOOKUP_METHODS = {"domain": "lookupByName", "network": "networkLookupByName"}
DEFINE_METHODS = {"domain": "defineXML", "network": "networkDefineXML"}
ABSENT_CODES = ("VIR_ERR_NO_DOMAIN", "VIR_ERR_NO_NETWORK", "VIR_ERR_NO_STORAGE_POOL", "VIR_ERR_NO_STORAGE_VOL")

Kind = Literal["domain", "network"]
T = TypeVar("T")

_templates = Environment(
    loader=FileSystemLoader(PACKAGE / "templates" / "libvirt"), undefined=StrictUndefined, autoescape=True
)


def render(template: str, **values: object) -> str:
    return _templates.get_template(f"{template}.xml.j2").render(namespace=NAMESPACE, **values)


class _Absent(CommandFailed):
    """libvirt reports that an object does not exist."""


@dataclass(frozen=True)
class _Handle:
    """A connection, domain, network, pool or volume. It has the methods of the bindings' object `native`, but runs them
    in a thread. They raise CommandFailed with the `description`.
    """

    description: str
    native: Any

    def __getattr__(self, method: str) -> Callable[..., Any]:
        return partial(self.call, getattr(self.native, method))

    def call(self, function: Callable[..., T], *arguments: Any) -> T:
        libvirt = _bindings()
        try:
            return _run_in_thread(partial(function, *arguments))
        except libvirt.libvirtError as error:
            is_absent = error.get_error_code() in (getattr(libvirt, code) for code in ABSENT_CODES)
            raise (_Absent if is_absent else CommandFailed)(f"{self.description}: {error}") from error

    def get(self, description: str, method: str, *arguments: Any) -> "_Handle":
        """Returns the object that a method looks up or creates."""
        described = _Handle(f"{self.description}: {description}", self.native)
        return _Handle(described.description, getattr(described, method)(*arguments))

    def find(self, description: str, method: str, name: str) -> "_Handle | None":
        with suppress(_Absent):
            return self.get(f"{description} {name}", method, name)
        return None


@dataclass(frozen=True)
class Host:
    """The libvirt daemon at a URI. Methods raise CommandFailed with libvirt's error message.

    `kind` is `domain` or `network`. Both store which lab has created them.
    """

    uri: str

    @cached_property
    def connection(self) -> _Handle:
        libvirt = _bindings()
        # By default libvirt prints all errors to standard error, including expected ones.
        libvirt.registerErrorHandler(lambda context, error: None, None)
        try:
            return _Handle(f"libvirt at {self.uri}", _run_in_thread(lambda: libvirt.open(self.uri)))
        except libvirt.libvirtError as error:
            raise MissingTool(
                f"libvirt does not respond at {self.uri}: {error}. Start libvirtd (`systemctl start libvirtd`)"
                " and check that you may use it (group libvirt), or set `libvirt_uri`"
            ) from error

    def capabilities(self) -> str:
        return str(self.connection.getCapabilities())

    def ensure(self, kind: Kind, name: str, lab: str, xml: str) -> bool:
        """Creates and starts a domain or a network. Returns false if it was already running.

        Raises LabError if one with this name exists that this lab did not create.
        """
        found = self._find(kind, name)
        if found is None:
            found = self.connection.get(f"{kind} {name}", DEFINE_METHODS[kind], xml)
        elif not _is_from_lab(found.XMLDesc(), lab):
            raise LabError(
                f"libvirt has a {kind} {name!r} that this lab did not create: remove it, or set another `name`"
            )
        if found.isActive():
            return False
        try:
            found.create()
        except CommandFailed as error:
            if "already in use by interface" not in str(error):
                raise
            raise CommandFailed(
                f"{error}: the bridge was left by a libvirtd that was killed, or belongs to another network: "
                "delete it with `ip link delete` if nothing uses it, or set another `name`"
            ) from error
        return True

    def remove(self, kind: Kind, name: str, lab: str) -> None:
        """Removes a domain or a network if this lab created it."""
        if (found := self._find(kind, name)) and _is_from_lab(found.XMLDesc(), lab):
            if found.isActive():
                found.destroy()
            found.undefine()

    def multiply_processor_weight(self, name: str, factor: int) -> None:
        """Gives a domain that has just started `factor` times as much processor time as others if the host is busy.

        A libvirt that runs as a user has no weights, and keeps all domains equal.
        """
        try:
            if domain := self._find("domain", name):
                domain.setSchedulerParameters({"cpu_shares": factor * domain.schedulerParameters()["cpu_shares"]})
        except (CommandFailed, KeyError) as error:
            log.info("domain %s has the same processor weight as others: %s", name, error)

    def domain_runs(self, name: str) -> bool:
        return self._find_running(name) is not None

    def shut_down(self, name: str) -> None:
        """Requests a shutdown. The guest may take some time or ignore it."""
        if domain := self._find_running(name):
            domain.shutdown()

    def power_off(self, name: str) -> None:
        if domain := self._find_running(name):
            domain.destroy()

    def _find(self, kind: Kind, name: str) -> _Handle | None:
        return self.connection.find(kind, LOOKUP_METHODS[kind], name)

    def _find_running(self, name: str) -> _Handle | None:
        domain = self._find("domain", name)
        return domain if domain and domain.isActive() else None


@dataclass(frozen=True)
class Pool:
    """A storage pool, which need not exist. Methods raise CommandFailed with libvirt's error message."""

    host: Host
    name: str

    def check(self, path: str) -> None:
        """Raises LabError if the pool exists in another directory. A pool does not store which lab created it, and
        removing the lab deletes all its volumes.
        """
        pool = self._find()
        existing = ElementTree.fromstring(pool.XMLDesc(0)).findtext("target/path", "") if pool else path
        if normpath(existing) != normpath(path):
            raise LabError(
                f"libvirt has a storage pool {self.name!r} in {existing}, not in {path}: destroy the lab if it is ours,"
                " otherwise remove it or set another `name`"
            )

    def ensure(self, path: str) -> None:
        if self._find() is None:
            self.host.connection.storagePoolDefineXML(render("pool", pool=self.name, path=path), 0)
        self.start()

    def start(self) -> None:
        """Starts the pool if it exists. Stopped pools cannot be read or changed, and all are stopped after a restart of
        the host.
        """
        if (pool := self._find()) and not pool.isActive():
            pool.build(0)
            pool.create(0)

    def remove(self) -> None:
        """Removes the pool with all its volumes and its directory."""
        for volume in self.list_volumes():
            self.remove_volume(volume)
        if pool := self._find():
            if pool.isActive():
                pool.destroy()
                pool.delete(0)
            pool.undefine()

    def read_free_bytes(self) -> int:
        """Returns the current free space. Other programs write to the same file system."""
        pool = self._get()
        pool.refresh(0)
        return int(pool.info()[3])

    def list_volumes(self) -> list[str]:
        pool = self._find()
        if pool is None or not pool.isActive():
            return []
        pool.refresh(0)
        return list(pool.listVolumes())

    def find_path(self, name: str) -> str | None:
        """Returns the path of a volume on the host, if it exists."""
        volume = self._find_volume(name)
        return None if volume is None else str(volume.path())

    def create_volume(self, name: str, capacity_bytes: int, *, backing: str = "") -> _Handle:
        """Creates a volume, which must not exist. It is raw, or a layer of qcow2 over the file `backing`."""
        disk_format = "qcow2" if backing else "raw"
        xml = render("volume", volume=name, format=disk_format, capacity_bytes=capacity_bytes, backing=backing)
        return self._get().get(f"volume {name}", "createXML", xml, 0)

    def write_volume(self, name: str, size_bytes: int, content: Iterable[bytes]) -> None:
        """Creates or replaces a raw volume."""
        self.remove_volume(name)
        volume = self.create_volume(name, size_bytes)
        volume.call(_upload, self.host.connection.native, volume.native, content)

    def remove_volume(self, name: str) -> None:
        if volume := self._find_volume(name):
            volume.delete(0)

    def _get(self) -> _Handle:
        return self.host.connection.get(f"storage pool {self.name}", "storagePoolLookupByName", self.name)

    def _find(self) -> _Handle | None:
        return self.host.connection.find("storage pool", "storagePoolLookupByName", self.name)

    def _find_volume(self, name: str) -> _Handle | None:
        pool = self._find()
        return pool and pool.find("volume", "storageVolLookupByName", name)


def _upload(connection: Any, volume: Any, content: Iterable[bytes]) -> None:
    stream = connection.newStream(0)
    volume.upload(stream, 0, 0, 0)
    try:
        for chunk in content:
            rest = memoryview(chunk)
            while rest:
                rest = rest[stream.send(bytes(rest)) :]
        stream.finish()
    except BaseException:
        stream.abort()
        raise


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
