"""Provider of virtual machines with libvirt. They have their own kernel and cgroup v2, so they also show problems that
a shared kernel hides.

    the box, or the image in LAB_IMAGE (`lab.providers.libvirt.image`)
               ──upload──► pool NAME: disk-HASH, vmlinuz-HASH, initrd-HASH           once for all machines
                                      MACHINE.qcow2 (a layer over the disk), MACHINE.seed (see `lab.seed`)
    network NAME-machines on bridge NAME-br0: this host is .1 and masquerades, as for nspawn machines

On some hosts KVM seems to be available, but a guest hangs at its first instruction. Therefore KVM is used only if a
test guest has printed something. All objects are named after the lab. Existing objects with these names that the lab
did not create are never changed: the provider reports an error.
"""

import hashlib
import os
import subprocess
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from urllib.parse import urlsplit

from k8sfromscratch.lab import fixed_fields, network, seed
from k8sfromscratch.lab.providers.base import VM_MASTER_WEIGHT, Provider
from k8sfromscratch.lab.providers.libvirt import box
from k8sfromscratch.lab.providers.libvirt import image as vm_image
from k8sfromscratch.lab.providers.libvirt.host import Host, Pool, read_in_chunks, render
from k8sfromscratch.lab.providers.libvirt.image import VmImage
from k8sfromscratch.lab.record import LabRecord, LibvirtRecord, MachineRecord
from k8sfromscratch.lab.spec import ClusterSpec, Machine
from k8sfromscratch.provisioning.cluster.home import ClusterHome
from k8sfromscratch.provisioning.errors import MissingTool, NotReady, SpecError
from k8sfromscratch.provisioning.paths import CACHE_DIR
from k8sfromscratch.provisioning.shell import attempt, is_installed

BOOT_TIMEOUT_S = 300
CLOUD_IMAGE_BOOT_TIMEOUT_S = 900
"""cloud-init starts Python a dozen times, which takes up to half a minute each without KVM."""
CLOUD_INIT_DONE = (0, 2)
"""Exit codes of a finished cloud-init. Since release 23.4, 2 means that it continued after an error."""
SSH_FAILED = 255
STOP_TIMEOUT_S = 60
POLL_S = 0.2
KVM_TRIAL_S = 20
"""If KVM works, a kernel without a disk prints its messages and ends immediately. A cloud image first waits in its boot
loader.
"""
ANSWER_TIMEOUT_S = 120
DISK_BYTES = box.DISK_GB << 30
MACHINE_BYTES = 1536 << 20
"""Space for the files that a deployed machine adds to its image, with a reserve."""


class LibvirtProvider(Provider):
    programs = {"ip": "iproute2", "ssh-keygen": "openssh-client"}

    _image_and_driver: tuple[VmImage, str]
    """The machines' image and the domain type. `prepare` sets them."""

    def __init__(self, spec: ClusterSpec, home: ClusterHome, variables: Mapping[str, str] = os.environ) -> None:
        super().__init__(spec, home, variables)
        self._host = Host(spec.libvirt_uri)
        self._pool = Pool(self._host, self.qualify("machines"))
        self._network = "" if spec.libvirt_bridge else self.qualify("machines")

    def check_host(self) -> None:
        if urlsplit(self.spec.libvirt_uri).path == "/session" and not self.spec.libvirt_bridge:
            raise SpecError(
                f"libvirt_uri {self.spec.libvirt_uri} cannot create networks: set `libvirt_bridge`"
                " to an existing bridge"
            )
        self._host.capabilities()
        network.check_ranges(self.spec, self.leads_to_machines)

    def _prepare(self) -> None:
        image = vm_image.ensure(self.spec.image, self.spec.debian)
        self._ensure_keys()
        self._image_and_driver = image, self._select_driver(image)
        self._ensure_shared(image)

    def leads_to_machines(self, device: str | None) -> bool:
        """With an existing bridge or a remote host, this host already has a route to the machines."""
        return urlsplit(self.spec.libvirt_uri).hostname is not None or device == self.spec.libvirt_bridge

    def ensure(self, machine: Machine) -> bool:
        self.prepare()
        image, driver = self._image_and_driver
        with LabRecord.locked(self.home) as record:
            record.machines.setdefault(machine.name, MachineRecord(root=self.qualify(machine.name)))
        xml = render(
            "domain",
            domain=self.qualify(machine.name),
            lab=self.spec.name,
            driver=driver,
            memory_mb=self.spec.memory_mb,
            cpus=self.spec.cpus,
            kernel=self._volume_path(f"vmlinuz-{image.tag}") if image.kernel else "",
            initrd=self._volume_path(f"initrd-{image.tag}") if image.kernel else "",
            kernel_options=box.get_kernel_options(driver),
            disk=self._ensure_disk(machine, image),
            seed=self._ensure_seed(machine),
            network=self._network,
            bridge=self.spec.libvirt_bridge,
            mac_address=self.mac_address(machine),
        )
        started = self._host.ensure("domain", self.qualify(machine.name), self.spec.name, xml)
        if started and machine.role == "master":
            self._host.multiply_processor_weight(self.qualify(machine.name), VM_MASTER_WEIGHT)
        self._wait_ready(machine, started)
        if not started:
            self._check_key(machine)
        return started

    def stop(self, machine: Machine, *, power_off: bool = False) -> None:
        name = self.qualify(machine.name)
        if not power_off:
            self._host.shut_down(name)
            deadline = time.monotonic() + STOP_TIMEOUT_S
            while self._host.domain_runs(name) and time.monotonic() < deadline:
                time.sleep(POLL_S)
        self._host.power_off(name)

    def remove(self, name: str) -> None:
        self._host.remove("domain", self.qualify(name), self.spec.name)
        self._pool.start()
        for volume in (f"{name}.qcow2", f"{name}.seed"):
            self._pool.remove_volume(volume)
        with LabRecord.locked(self.home) as record:
            record.machines.pop(name, None)

    def names(self) -> dict[str, bool]:
        return {name: self.is_running(name) for name in LabRecord.load(self.home).machines}

    def is_running(self, name: str) -> bool:
        return self._host.domain_runs(self.qualify(name))

    def tear_down(self) -> None:
        recorded = LabRecord.load(self.home).libvirt
        if recorded is not None:
            self._host = Host(recorded.uri)
            self._pool = Pool(self._host, recorded.pool)
            self._pool.start()
        for name in LabRecord.load(self.home).machines:
            self.remove(name)
        if recorded is None:
            return
        self._pool.remove()
        if recorded.network:
            self._host.remove("network", recorded.network, self.spec.name)
        with LabRecord.locked(self.home) as record:
            record.libvirt = None

    def recover(self) -> None:
        """A running machine cannot show whether another directory has its keys, so this removes only stopped ones."""
        disks = (volume for volume in self._pool.list_volumes() if volume.endswith(".qcow2"))
        names = {machine.name for machine in self.spec.machines} | {disk.removesuffix(".qcow2") for disk in disks}
        if running := sorted(domain for domain in map(self.qualify, names) if self._host.domain_runs(domain)):
            commands = "; ".join(f"virsh -c {self.spec.libvirt_uri} destroy {domain}" for domain in running)
            raise NotReady(
                f"the state of the lab {self.spec.name!r} is lost, and its machines may belong to another lab of this"
                f" name. If they do not, power them off and run the command again: {commands}"
            )
        with LabRecord.locked(self.home) as record:
            record.machines = {name: MachineRecord(root=self.qualify(name)) for name in names}
            record.libvirt = self._describe_shared()

    def mac_address(self, machine: Machine) -> str:
        """Returns a MAC address with QEMU's prefix. It depends only on the names of the lab and the machine."""
        digest = hashlib.sha256(f"{self.spec.name}/{machine.name}".encode()).digest()
        return f"52:54:00:{digest[0]:02x}:{digest[1]:02x}:{digest[2]:02x}"

    # -- what machines share

    def _describe_shared(self) -> LibvirtRecord:
        return LibvirtRecord(uri=self.spec.libvirt_uri, network=self._network, pool=self._pool.name)

    def _ensure_shared(self, image: VmImage) -> None:
        place = f"{self.spec.libvirt_images}/{self._pool.name}"
        self._pool.check(place)
        with LabRecord.locked(self.home) as record:
            fixed_fields.save(self.spec, record)
            record.libvirt = self._describe_shared()
        if self._network:
            xml = render(
                "network",
                network=self._network,
                lab=self.spec.name,
                bridge=network.bridge_name(self.spec),
                gateway=self.spec.gateway,
                prefix_length=self.spec.machine_cidr.prefixlen,
            )
            self._host.ensure("network", self._network, self.spec.name, xml)
        self._pool.ensure(place)
        files = {"disk": image.disk, "vmlinuz": image.kernel, "initrd": image.initrd}
        volumes = {f"{kind}-{image.tag}": file for kind, file in files.items() if file is not None}
        self._check_space(volumes)
        for volume, file in volumes.items():
            self._upload(volume, file)

    def _upload(self, volume: str, file: Path) -> None:
        """Uploads a file, unless its volume is complete. A second, empty volume marks an unfinished upload.

        libvirt cannot rename volumes, and a copy is not safe: libvirt detects the format some time after an upload, and
        converts the content if this happens just before the copy.
        """
        mark = f"{volume}.incomplete"
        if self._pool.find_path(mark) is None:
            if self._pool.find_path(volume) is not None:
                return
            self._pool.create_volume(mark, 1)
        self._pool.write_volume(volume, file.stat().st_size, read_in_chunks(file))
        self._pool.remove_volume(mark)

    def _check_space(self, volumes: Mapping[str, Path]) -> None:
        """Raises NotReady if the pool has too little free space. Without this check, QEMU would pause a machine without
        a message as soon as its disk cannot grow.
        """
        existing = self._pool.list_volumes()
        image_bytes = sum(file.stat().st_size for volume, file in volumes.items() if volume not in existing)
        new_machines = [machine for machine in self.spec.machines if f"{machine.name}.qcow2" not in existing]
        needed_bytes, free_bytes = image_bytes + len(new_machines) * MACHINE_BYTES, self._pool.read_free_bytes()
        if free_bytes < needed_bytes:
            raise NotReady(
                f"libvirt at {self.spec.libvirt_uri}: the storage pool {self._pool.name} in {self.spec.libvirt_images} has"
                f" {free_bytes >> 20} MB free, and {needed_bytes >> 20} MB are needed for the image and {len(new_machines)}"
                " new machines: free some space, or set `libvirt_images` to another directory"
            )

    def _select_driver(self, image: VmImage) -> str:
        if self.spec.driver != "auto":
            return self.spec.driver
        if not self.spec.libvirt_uri.startswith(("qemu:///",)):
            return "kvm" if "<domain type='kvm'" in self._host.capabilities() else "qemu"
        return "kvm" if kvm_works(image) else "qemu"

    # -- one machine

    def _volume_path(self, volume: str) -> str:
        path = self._pool.find_path(volume)
        if path is None:
            raise NotReady(
                f"the volume {volume} of the storage pool {self._pool.name} no longer exists: run the command again"
            )
        return path

    def _ensure_disk(self, machine: Machine, image: VmImage) -> str:
        """Creates the machine's disk as a layer over the image. An existing disk is kept even if its image is old,
        because it contains the cluster's data.
        """
        volume = f"{machine.name}.qcow2"
        if self._pool.find_path(volume) is None:
            self._pool.create_volume(volume, DISK_BYTES, backing=self._volume_path(f"disk-{image.tag}"))
        return self._volume_path(volume)

    def _ensure_seed(self, machine: Machine) -> str:
        """Writes the machine's seed. It is replaced whenever the machine is off, because its content may have changed,
        for example the names of the other machines.
        """
        volume = f"{machine.name}.seed"
        path = self._pool.find_path(volume)
        if path is not None and self.is_running(machine.name):
            return path
        mac_address, name_servers = self.mac_address(machine), seed.host_name_servers()
        if self.spec.image:
            content = seed.iso(seed.cloud_init(self.spec, self.home, machine, mac_address, name_servers=name_servers))
        else:
            content = seed.archive(
                seed.files(self.spec, self.home, machine, {"MACAddress": mac_address}, name_servers=name_servers)
            )
        self._pool.write_volume(volume, len(content), [content])
        return self._volume_path(volume)

    def _wait_ready(self, machine: Machine, is_started: bool) -> None:
        timeout_s = CLOUD_IMAGE_BOOT_TIMEOUT_S if self.spec.image else BOOT_TIMEOUT_S
        deadline = time.monotonic() + timeout_s
        self._wait_for_ssh(machine, timeout_s, is_started=is_started)
        if self.spec.image:
            self._wait_cloud_init(machine, deadline)

    def _describe_console(self, name: str) -> str:
        return f"check its console: virsh console {self.qualify(name)}"

    def _wait_cloud_init(self, machine: Machine, deadline: float) -> None:
        """Waits until cloud-init has finished. sshd responds much earlier, but cloud-init may restart it and hold apt's
        lock.
        """
        while True:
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
            if time.monotonic() > deadline:
                raise NotReady(
                    f"machine {machine.name} did not respond to SSH at {machine.address} until cloud-init ended:"
                    f" {result.stderr.strip()[-300:]}"
                )
            time.sleep(POLL_S)

    def _check_key(self, machine: Machine) -> None:
        """Raises NotReady if a running machine rejects the lab's keys. A machine has the keys that it was started with,
        and `.lab` may have been deleted since.
        """
        result = attempt(self.access(machine).argv("true"), timeout_s=ANSWER_TIMEOUT_S)
        if result.returncode != 0:
            raise NotReady(
                f"machine {machine.name} is running at {machine.address}, but with other keys than this lab's"
                f" ({self.home.ssh_key.parent}): {result.stderr.strip()[-300:]}: virsh destroy {self.qualify(machine.name)},"
                f" and run the command again to start it with these keys; or run `{self.home.destroy_command}`"
            )


def kvm_works(image: VmImage) -> bool:
    """Returns whether a guest with KVM prints its kernel's first line. The result is cached until this host reboots."""
    if not is_installed("qemu-system-x86_64"):
        raise MissingTool("qemu-system-x86_64 is not installed: install qemu-system-x86, or set `driver: kvm` or qemu")
    with open("/proc/sys/kernel/random/boot_id") as boot:
        cache_file = CACHE_DIR / "kvm" / boot.read().strip()
    if cache_file.exists():
        return cache_file.read_text() == "yes"
    is_working = _prints_with_kvm(image)
    with suppress(PermissionError):  # if the cache belongs to another user, the next run tests again
        cache_file.parent.mkdir(parents=True, exist_ok=True)
        for other in cache_file.parent.iterdir():
            other.unlink()
        cache_file.write_text("yes" if is_working else "no")
    return is_working


def _prints_with_kvm(image: VmImage) -> bool:
    options = ["-machine", "q35,accel=kvm", "-cpu", "host", "-m", "256"]
    options += ["-nodefaults", "-no-reboot", "-display", "none", "-serial", "stdio"]
    if image.kernel:
        boot = ["-kernel", str(image.kernel), "-append", "console=ttyS0 earlyprintk=serial panic=-1"]
    else:
        boot = ["-drive", f"file={image.disk},format=qcow2,if=virtio,snapshot=on"]
    command = ["qemu-system-x86_64", *options, *boot]
    try:
        result = subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, timeout=KVM_TRIAL_S, check=False
        )
        output = result.stdout
    except subprocess.TimeoutExpired as error:
        output = error.stdout or b""
    return b"Linux version" in output
