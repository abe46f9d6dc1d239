"""Provider of virtual machines with libvirt. They have their own kernel and cgroup v2, so they also show problems that
a shared kernel hides.

    `image` ─► `site`: network, volumes and domains on each host ─► SSH responds ─► `guests`: file systems

The lab's record decides which machines exist. A host that does not respond therefore keeps its machines, and commands
that need only other hosts still work.

The hosts of a pool get its machines in turn. With several hosts, each node has the label `topology.kubernetes.io/zone`
with the name of its host. For an unreachable host, `apply` and `destroy` need `--skip-unreachable`. With it, `destroy`
and `apply --prune` give up the machines that they cannot delete, and name them. The user session `qemu:///session`
needs a bridge that `/etc/qemu/bridge.conf` allows, and a directory of the user in `libvirt_images`.

A change with `virsh` remains until the lab's own definition changes, for example its size. The lab refuses to resize a
machine to which a user has attached a disk, and leaves the user's volumes in its pool.

A lab of release 0.37.1 or earlier knows its objects only by their names. New labs do not change them. But another such
lab of the same name does, so it should be created again if several users share the host.
"""

import logging
import math
import os
import time
from collections.abc import Mapping
from functools import cached_property
from urllib.parse import urlsplit

from k8sfromscratch.machine_tool.waiting import repeat
from k8sfromscratch.provisioning.errors import NotReady, SpecError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers import created, fixed_fields, network, seed
from k8sfromscratch.provisioning.providers.base import Provider, answers_ssh
from k8sfromscratch.provisioning.providers.libvirt import guests
from k8sfromscratch.provisioning.providers.libvirt import image as vm_image
from k8sfromscratch.provisioning.providers.libvirt.domain import Domain
from k8sfromscratch.provisioning.providers.libvirt.owner import find_owner
from k8sfromscratch.provisioning.providers.libvirt.site import MACHINE_VOLUME, Site, build_mac_address
from k8sfromscratch.provisioning.providers.libvirt.store import LibvirtStore
from k8sfromscratch.provisioning.providers.pools import MachineSpec
from k8sfromscratch.provisioning.providers.record import LabRecord, LibvirtRecord, MachineRecord
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.shell import attempt

log = logging.getLogger(__name__)

BOOT_TIMEOUT_S = 300
CLOUD_IMAGE_BOOT_TIMEOUT_S = 900
"""cloud-init starts Python a dozen times, which takes up to half a minute each without KVM."""
CLOUD_INIT_DONE = (0, 2)
"""Exit codes of a finished cloud-init. Since release 23.4, 2 means that it continued after an error."""
SSH_FAILED = 255
STOP_TIMEOUT_S = 180
POWER_BUTTON_S = 5
"""Time between requests for a shutdown. A machine that is still booting ignores them."""
POLL_S = 0.2
ANSWER_TIMEOUT_S = 120


class LibvirtProvider(Provider):
    programs = {"ip": "iproute2", "ssh-keygen": "openssh-client", "qemu-img": "qemu-utils"}

    def __init__(
        self, spec: ClusterSpec, state_directory: StateDirectory, variables: Mapping[str, str] = os.environ
    ) -> None:
        super().__init__(spec, state_directory, variables)
        self._sites: dict[str, Site] = {}
        self._forgotten: list[str] = []
        self._checked: set[str] = set()

    @cached_property
    def _owner(self) -> str:
        """Outlasts `tear_down`, so that the machines of a restored snapshot have the same definitions."""
        return find_owner(self.spec.name, self.state_directory)

    def _get_site(self, uri: str) -> Site:
        return self._sites.setdefault(uri, Site(self.spec, uri, self._owner))

    def _get_domain(self, name: str) -> Domain:
        return self._get_site(self.find_machine(name).libvirt_uri).get_domain(name)

    def _list_new(self) -> list[MachineSpec]:
        existing = self.list_existing()
        return [machine for machine in self.spec.machines if machine.name not in existing]

    def check_host(self) -> None:
        for uri in self.spec.hosts:
            if urlsplit(uri).path == "/session" and not self.spec.libvirt_bridge:
                raise SpecError(f"libvirt_uri {uri} cannot create networks: set `libvirt_bridge` to an existing bridge")
        network.check_ranges(self.spec, self.leads_to_machines)

    def check_changes(self) -> None:
        super().check_changes()
        for machine in self.spec.machines:
            self._check_resize(machine)
        for machine in self._list_new():
            vm_image.check_file(machine.image)
            if (site := self._get_site(machine.libvirt_uri)).host.is_reachable():  # otherwise a warning says so
                site.check(machine)

    def _check_resize(self, machine: MachineSpec) -> None:
        site = self._get_site(machine.libvirt_uri)
        if self.describe_resize(machine) and site.host.is_reachable() and (disks := site.list_foreign_disks(machine)):
            raise SpecError(
                f"{machine.name} cannot be resized, because it would lose the disk {disks[0]}, which the lab did not"
                " create: detach it (virsh detach-disk), or merge the external snapshot (virsh blockcommit)"
            )

    def list_warnings(self) -> list[str]:
        warnings: list[str] = []
        for uri in self.spec.hosts:
            if (site := self._get_site(uri)).host.is_reachable():
                warnings += site.list_warnings(
                    [machine for machine in self.spec.machines if machine.libvirt_uri == uri]
                )
            else:
                warnings.append(f"libvirt does not respond at {uri}, so its machines can be neither read nor changed")
        return warnings

    def _prepare(self) -> None:
        self._ensure_keys()

    def prepare_deployment(self) -> None:
        self.prepare()
        self._check_new_machines()

    def _prepare_for(self, machine: MachineSpec) -> None:
        """An existing machine needs neither the images nor the hosts of new ones."""
        self.prepare()
        if machine.name not in self.list_existing():
            self._check_new_machines()

    def _check_new_machines(self) -> None:
        with self._preparing:
            for machine in self._list_new():
                if machine.name not in self._checked:
                    self._get_site(machine.libvirt_uri).check(machine)
                    vm_image.ensure(machine.image, self.spec.debian, machine.image_checksum)
                    self._checked.add(machine.name)

    def check_restore(self) -> None:
        self.check_host()
        self._require_sites()
        own_addresses = {self.find_machine(name).address for name in self.list_existing()}
        for machine in self._list_new():
            site = self._get_site(machine.libvirt_uri)
            site.check(machine)
            if (domain := site.get_domain(machine.name)).read_state() != "absent":
                raise SpecError(f"{domain.name} at {domain.host.uri} belongs to another lab: destroy that one first")
        bridged = [machine.address for machine in self.spec.machines] if self.spec.libvirt_bridge else []
        for address in bridged:
            if address not in own_addresses and answers_ssh(str(address)):
                raise SpecError(f"the snapshot needs the address {address}: stop the machine that has it")

    def leads_to_machines(self, device: str | None) -> bool:
        """With an existing bridge or a remote host, this host already has a route to the machines."""
        return device == self.spec.libvirt_bridge or any(urlsplit(uri).hostname for uri in self.spec.hosts)

    def list_host_addresses(self) -> list[str]:
        """On an existing bridge or a remote host, the gateway is another computer."""
        is_gateway = not self.spec.libvirt_bridge and not any(urlsplit(uri).hostname for uri in self.spec.hosts)
        return super().list_host_addresses() if is_gateway else []

    def get_store(self) -> LibvirtStore:
        return LibvirtStore(self.spec, self._get_site, self._register)

    def _register(self, machine: MachineSpec) -> Site:
        """Adds a machine to the record, and creates what the machines of its host share."""
        site = self._get_site(machine.libvirt_uri)
        with LabRecord.locked(self.state_directory) as record:
            fixed_fields.save(self.spec, record)
            _add_site(record, site)
            record.machines.setdefault(machine.name, MachineRecord(root=self.qualify(machine.name)))
        with site.lock:
            site.ensure_shared()
        return site

    def ensure(self, machine: MachineSpec) -> bool:
        self._prepare_for(machine)
        before = self.find_machine(machine.name)
        site = self._register(before)
        domain = site.get_domain(machine.name)
        state = domain.read_state()
        # The file remains if this command is interrupted while the machine boots.
        unfinished = self.state_directory.known_hosts.with_name(f"unfinished_{machine.name}")
        if is_off := state in ("absent", "off"):
            self.define(machine)
        if state != "running":
            unfinished.touch(0o600)
            domain.start()
        domain.set_autostart(self.spec.autostart)
        if unfinished.exists():
            self._finish_boot(machine if is_off else before, site)
            unfinished.unlink(missing_ok=True)
        else:
            self._wait_for_ssh(before, BOOT_TIMEOUT_S, is_started=False)
            self._run(before, "true")
        return state != "running"

    def define(self, machine: MachineSpec) -> None:
        """Creates a machine without starting it, or gives one that is off its sizes and a new seed."""
        self._prepare_for(machine)
        created.check({machine.name: self.find_machine(machine.name)}, [machine], self.spec.traits)
        self._check_resize(machine)
        site = self._register(machine)
        with site.lock:
            if not site.has_disk(machine):
                site.create_disk(machine, vm_image.ensure(machine.image, self.spec.debian, machine.image_checksum))
            content = self._build_seed(machine, is_box="vmlinuz" in site.find_image(machine.name))
            site.pool.write_volume(f"{machine.name}.seed", len(content), [content])
            if not site.list_foreign_disks(machine):
                site.define(machine)
        created.save(self.directory, machine)

    def _build_seed(self, machine: MachineSpec, *, is_box: bool) -> bytes:
        mac_address = build_mac_address(self.spec.name, machine.name)
        chosen = "".join(f"nameserver {server}\n" for server in self.spec.machine_network.name_servers)
        servers = chosen or seed.host_name_servers()
        if is_box:
            return seed.archive(
                seed.files(self.spec, self.state_directory, machine, {"MACAddress": mac_address}, name_servers=servers)
            )
        return seed.iso(seed.cloud_init(self.spec, self.state_directory, machine, mac_address, name_servers=servers))

    def stop(self, machine: MachineSpec, *, power_off: bool = False) -> None:
        domain = self._get_domain(machine.name)
        if not power_off:
            if domain.read_state() == "suspended":
                self._register(machine)  # its network may be stopped
                domain.start()
            pressed_s = -math.inf
            for poll in repeat(STOP_TIMEOUT_S + self.spec.shutdown_grace_s, POLL_S):
                if domain.read_state() != "running":
                    break
                if poll.waited_s > pressed_s + POWER_BUTTON_S:
                    pressed_s = poll.waited_s
                    domain.shut_down()
        domain.power_off()

    def pause(self, machine: MachineSpec) -> None:
        self._get_domain(machine.name).pause()

    def remove(self, name: str) -> None:
        machine = self.find_machine(name)
        site = self._get_site(uri := machine.libvirt_uri)
        others = (self.find_machine(machine).libvirt_uri for machine in self.list_existing() if machine != name)
        is_retired = uri not in (*self.spec.hosts, *others)
        if uri in self._forgotten:
            log.warning("%s does not respond: remove %s there by hand, before it starts again", uri, self.qualify(name))
        else:
            site.remove_machine(machine)
            if is_retired:
                site.remove_shared()
        with LabRecord.locked(self.state_directory) as record:
            record.machines.pop(name, None)
            if is_retired and record.libvirt:
                kept = [other for other in (record.libvirt.uri, *record.libvirt.more_uris) if other != uri] or [uri]
                record.libvirt.uri = kept[0]
                record.libvirt.more_uris = kept[1:]

    def list_existing(self) -> list[str]:
        return list(LabRecord.load(self.state_directory).machines)

    def names(self) -> dict[str, bool]:
        """A machine whose host does not respond exists, and is not known to run."""
        domains = {name: self._get_domain(name) for name in self.list_existing()}
        for uri in {domain.host.uri for domain in domains.values() if not domain.host.is_reachable()}:
            log.warning("libvirt does not respond at %s. Its machines are shown as stopped, but may run.", uri)
        return {
            name: domain.host.is_reachable() and domain.read_state() == "running" for name, domain in domains.items()
        }

    def is_running(self, name: str) -> bool:
        return self._get_domain(name).read_state() == "running"

    def is_suspended(self, name: str) -> bool:
        return self._get_domain(name).read_state() == "suspended"

    def _list_sites(self) -> list[Site]:
        recorded = LabRecord.load(self.state_directory).libvirt
        uris = (recorded.uri, *recorded.more_uris) if recorded else ()
        return [self._get_site(uri) for uri in uris if uri not in self._forgotten]

    def forget_unreachable(self) -> None:
        sites = self._list_sites() or map(self._get_site, self.spec.hosts)
        self._forgotten += [site.host.uri for site in sites if not site.host.is_reachable()]

    def _require_sites(self) -> None:
        """Lets a host that does not respond stop a removal before it begins."""
        for site in self._list_sites():
            site.pool.start()

    def tear_down(self) -> None:
        self._require_sites()
        for name in self.list_existing():
            self.remove(name)
        for site in self._list_sites():
            site.remove_shared()
        with LabRecord.locked(self.state_directory) as record:
            record.libvirt = None

    def recover(self) -> None:
        """Finds the objects that a lab in this directory has created. That lab may have moved, so this refuses running
        machines.
        """
        sites = [self._get_site(uri) for uri in self.spec.hosts if uri not in self._forgotten]
        machines = {
            machine.name: machine for machine in self.spec.machines if machine.libvirt_uri not in self._forgotten
        }
        for site in sites:
            site.pool.check(f"{self.spec.libvirt_images}/{site.pool.name}")
            site.pool.start()
            for found in filter(None, map(MACHINE_VOLUME.fullmatch, site.pool.list_volumes())):
                if site.get_domain(name := found["machine"]).read_state() != "absent":
                    machines[name] = self.spec.build_machine(name).model_copy(update={"libvirt_uri": site.host.uri})
        domains = [self._get_site(machine.libvirt_uri).get_domain(name) for name, machine in machines.items()]
        if running := [domain for domain in domains if domain.read_state() in ("running", "suspended")]:
            commands = "; ".join(f"virsh -c {domain.host.uri} destroy {domain.name}" for domain in running)
            raise NotReady(
                f"the state of the lab {self.spec.name!r} is lost, and its machines may belong to another lab of this"
                f" name. If they do not, power them off and run the command again: {commands}"
            )
        with LabRecord.locked(self.state_directory) as record:
            for name, machine in machines.items():
                created.save(self.directory, machine)
                record.machines[name] = MachineRecord(root=self.qualify(name))
            for site in sites:
                _add_site(record, site)

    def _finish_boot(self, machine: MachineSpec, site: Site) -> None:
        with site.lock:
            has_cloud_init = "vmlinuz" not in site.find_image(machine.name)
        timeout_s = CLOUD_IMAGE_BOOT_TIMEOUT_S if has_cloud_init else BOOT_TIMEOUT_S
        deadline = time.monotonic() + timeout_s
        self._wait_for_ssh(machine, timeout_s, is_started=True)
        if has_cloud_init:
            self._wait_cloud_init(machine, deadline)
        self._run(machine, guests.build_start_script(machine))

    def _describe_console(self, name: str) -> str:
        domain = self._get_domain(name)
        if domain.read_state() == "suspended":
            return (
                f"QEMU has paused it: free space on its host, or set `driver: qemu` if KVM fails at {domain.host.uri}"
            )
        return f"check its console: virsh -c {domain.host.uri} console {domain.name}"

    def _wait_cloud_init(self, machine: MachineSpec, deadline: float) -> None:
        """Waits until cloud-init has finished. sshd responds much earlier, but cloud-init may restart it and hold apt's
        lock.
        """
        for _ in repeat(deadline - time.monotonic(), POLL_S):
            result = attempt(
                self.access(machine).argv("cloud-init status --wait --long"),
                timeout_s=max(deadline - time.monotonic(), ANSWER_TIMEOUT_S),
            )
            if result.returncode in CLOUD_INIT_DONE:
                return
            if result.returncode != SSH_FAILED:
                output = (result.stdout + result.stderr).strip(" .\n")[-300:]
                raise NotReady(
                    f"machine {machine.name} is running, but its cloud-init failed; see /var/log/cloud-init.log there:"
                    f" {output}"
                )
            if "connect" not in result.stderr.lower():
                return  # it rejects the lab's keys, which the next connection reports
        raise NotReady(
            f"machine {machine.name} did not respond to SSH at {machine.address} until cloud-init ended:"
            f" {result.stderr.strip()[-300:]}"
        )

    def _run(self, machine: MachineSpec, script: str) -> None:
        """Raises NotReady if the script fails or the machine rejects the lab's keys. A machine has the keys that it was
        started with, and `.lab` may have been deleted since.
        """
        result = attempt(self.access(machine).argv(script), timeout_s=ANSWER_TIMEOUT_S)
        if result.returncode == SSH_FAILED:
            raise NotReady(
                f"machine {machine.name} is running at {machine.address}, but with other keys than this lab's"
                f" ({self.state_directory.ssh_key.parent}): {result.stderr.strip()[-300:]}: virsh destroy {self.qualify(machine.name)},"
                f" and run the command again to start it with these keys; or run `{self.state_directory.destroy_command}`"
            )
        if result.returncode != 0:
            output = (result.stdout + result.stderr).strip()[-500:]
            raise NotReady(
                f"the disks of {machine.name} cannot be prepared; repair them with `kfs cluster ssh`: {output}"
            )


def _add_site(record: LabRecord, site: Site) -> None:
    if record.libvirt is None:
        record.libvirt = LibvirtRecord(uri=site.host.uri, network=site.network, pool=site.pool.name, owner=site.owner)
    if site.host.uri not in (record.libvirt.uri, *record.libvirt.more_uris):
        record.libvirt.more_uris.append(site.host.uri)
