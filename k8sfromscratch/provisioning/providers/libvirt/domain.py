"""Defines, starts, stops and removes a lab's domain. A domain of the same name that another owner has is never changed."""

import hashlib
from dataclasses import dataclass
from typing import Literal
from xml.etree import ElementTree

from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.providers.libvirt.host import NAMESPACE, Handle, Host, import_bindings, render

State = Literal["absent", "off", "running", "suspended"]
"""A suspended domain is paused or saved. It continues with its earlier definition, and with a clock that is behind."""


def hash_definition(xml: str) -> str:
    return hashlib.sha256(xml.encode()).hexdigest()


@dataclass(frozen=True)
class Domain:
    """Methods raise ProvisioningError."""

    host: Host
    name: str
    owner: str

    def read_state(self) -> State:
        libvirt = import_bindings()
        if (domain := self._find()) is None:
            return "absent"
        if not domain.isActive():
            return "suspended" if domain.hasManagedSaveImage() else "off"
        return "suspended" if domain.state()[0] == libvirt.VIR_DOMAIN_PAUSED else "running"

    def list_disks(self) -> set[str]:
        """Returns the files and devices that the domain uses as disks."""
        domain = self._find()
        sources = ElementTree.fromstring(domain.XMLDesc()).findall("devices/disk/source") if domain else []
        return {source.get("file") or source.get("dev") or str(source.attrib) for source in sources}

    def define(self, xml: str) -> None:
        """Keeps what the user has changed with virsh, as long as `xml` is the same as in the last call."""
        digest = hash_definition(xml)
        marked = xml.replace("</metadata>", f'<digest xmlns="{NAMESPACE}/definition">{digest}</digest></metadata>', 1)
        self.host.refuse_foreign("domain", self.name, self.owner)
        if domain := self._find():
            if digest == self.read_digest() and domain.isPersistent():
                return
            marked = marked.replace("</name>", f"</name><uuid>{domain.UUIDString()}</uuid>", 1)
        self.host.connection.get(
            f"domain {self.name}", "defineXMLFlags", marked, import_bindings().VIR_DOMAIN_DEFINE_VALIDATE
        )

    def read_digest(self) -> str:
        """Returns the hash of the XML that `define` has got, or "" if another program has defined the domain."""
        return ElementTree.fromstring(self._get().XMLDesc()).findtext(f"metadata/{{{NAMESPACE}/definition}}digest", "")

    def pause(self) -> None:
        self._get().suspend()

    def save_memory(self, path: str) -> None:
        """Writes the state of a paused domain to a new file of its host. It must run before this works again."""
        libvirt = import_bindings()
        domain = self._get()
        disks = [
            target.get("dev") for target in ElementTree.fromstring(domain.XMLDesc()).findall("devices/disk/target")
        ]
        domain.snapshotCreateXML(
            render("memory", path=path, disks=disks), libvirt.VIR_DOMAIN_SNAPSHOT_CREATE_NO_METADATA
        )

    def load_memory(self, path: str) -> None:
        """Creates the domain, paused, from a file of `save_memory`. It lasts only if `define` follows."""
        self.host.connection.restoreFlags(path, None, import_bindings().VIR_DOMAIN_SAVE_PAUSED)

    def start(self) -> None:
        domain = self._get()
        try:
            if not domain.isActive():
                domain.create()
            if self.read_state() == "suspended":
                domain.resume()
        except CommandFailed:
            # libvirt finishes the start for a command that was killed. Meanwhile, it reports the domain as paused.
            if self.read_state() != "running":
                raise

    def set_autostart(self, is_on: bool) -> None:
        if domain := self._find():
            domain.setAutostart(int(is_on))

    def shut_down(self) -> None:
        """Requests a shutdown. The guest may take some time or ignore it."""
        self._end("shutdown")

    def power_off(self) -> None:
        self._end("destroy")
        if (domain := self._find()) and domain.hasManagedSaveImage():
            domain.managedSaveRemove()

    def remove(self) -> None:
        """Also removes its snapshots, checkpoints and UEFI variables, but not its disks."""
        self.power_off()
        if domain := self._find():
            parts = ("SNAPSHOTS_METADATA", "CHECKPOINTS_METADATA", "NVRAM")
            domain.undefineFlags(sum(getattr(import_bindings(), f"VIR_DOMAIN_UNDEFINE_{part}") for part in parts))

    def _end(self, method: str) -> None:
        if domain := self._find():
            try:
                getattr(domain, method)()
            except CommandFailed:
                if self._find() and domain.isActive():  # otherwise it was off, or has just ended
                    raise

    def _get(self) -> Handle:
        self.host.refuse_foreign("domain", self.name, self.owner)
        return self.host.connection.get(f"domain {self.name}", "lookupByName", self.name)

    def _find(self) -> Handle | None:
        return self.host.find_own("domain", self.name, self.owner)
