"""Provider of machines as systemd-nspawn containers. Each runs systemd and sshd with its own network stack, and is
ready in about 3 s.

A machine is a directory (`.lab/machines/NAME`) and a process, `systemd-nspawn`. Its root is an overlay: the lower
layers are shared by all machines (node bundle, Python environment, node image), and the upper one is the machine's own. So creating
a machine copies nothing, and programs are in memory only once:

    .lab/machines/NAME/upper        the machine's own files: address, name, keys, and everything that it writes
                       containerd   /var/lib/containerd, already with the images (`image_store`);
                                    a directory of its own, because an overlay cannot contain the overlays of containers
                       root, work   mount point of the overlay, and the kernel's scratch space
                       disk.img     the machine's own disk, which contains `upper` and `containerd` (`disk`)
    .cache/shipped                  mounted as /var/cache/k8sfromscratch, so that archives need no upload
    .lab/shared                     mounted as /mnt/shared in all machines (`shared_directory`)
    .lab/volumes                    mounted as /mnt/volumes in all machines, for the class `shared` (`shared_disk`)

The overlay is mounted in a separate mount namespace, so no mount remains on this host after the machine's process has
ended. Not every host has systemd. Therefore nspawn neither registers the machine nor creates its cgroup: the launcher
creates it (`cgroups`), and the record contains the process. The network interface in the machine is `host0`. It is
configured in the root before the machine boots.
"""

import os
import platform
import shutil
import signal
import uuid
from contextlib import suppress
from pathlib import Path

from k8sfromscratch.linux.cgroups import limit_memory
from k8sfromscratch.linux.durable_files import new_directory
from k8sfromscratch.linux.processes import ProcessId
from k8sfromscratch.machine_tool.waiting import FOREVER, repeat, wait_until
from k8sfromscratch.provisioning.artifacts import layers
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import MissingTool, ProvisioningError
from k8sfromscratch.provisioning.paths import SHIPPED
from k8sfromscratch.provisioning.providers import (
    detection,
    fixed_fields,
    host_kernel,
    image_store,
    network,
    node_image,
    seed,
)
from k8sfromscratch.provisioning.providers.base import CONTROL_PLANE_WEIGHT, LAB_STORAGE, MachineStore, Provider
from k8sfromscratch.provisioning.providers.nspawn import cgroups, disk, power, shared_disk
from k8sfromscratch.provisioning.providers.nspawn.store import NEW_NAME_SERVERS, NspawnStore
from k8sfromscratch.provisioning.providers.pools import ROLES, MachineSpec
from k8sfromscratch.provisioning.providers.record import LabRecord, MachineRecord
from k8sfromscratch.provisioning.shell import attempt, run

BOOT_TIMEOUT_S = 60
STOP_TIMEOUT_S = 20
POLL_S = 0.05

# Starts its remaining arguments as a background process that outlives this one, with its output in $1, and prints the
# process ID.
LAUNCH = 'console=$1; shift; "$@" </dev/null >"$console" 2>&1 & echo $!'
# Joins the machine's cgroups ($1 `cgroup.procs` files follow), then executes the remaining arguments.
JOIN = 'count=$1; shift; while [ "$count" -gt 0 ]; do echo $$ >"$1"; shift; count=$((count - 1)); done; exec "$@"'
# Mounts the root in a separate mount namespace ($1: options, $2: mount point), then executes the remaining arguments.
# If the file $3 exists, it becomes the machine's resolv.conf.
# Without the variable, the mount of Debian 13 rejects our layers: tests/findings/mount_long_overlay_layers.sh.
# systemd-nspawn derives MAC addresses from the host's ID, which is empty in a host that is itself a container.
MOUNT = """
LIBMOUNT_FORCE_MOUNT2=always mount -t overlay -o "$1" overlay "$2" || exit 1
if [ -e "$3" ]; then install -T -m 644 "$3" "$2/etc/resolv.conf" && rm "$3" || exit 1; fi
if [ ! -s /etc/machine-id ] && ! mount --bind "$2/etc/machine-id" /etc/machine-id; then
    echo "this host has no ID: run systemd-machine-id-setup"; exit 1
fi
shift 3; exec "$@"
"""
SHIPPED_INSIDE = "/var/cache/k8sfromscratch"
SHARED_INSIDE = "/mnt/shared"


class NspawnProvider(Provider):
    programs = {
        "systemd-nspawn": "systemd-container",
        "mkfs.ext4": "e2fsprogs",
        "ip": "iproute2",
        "nft": "nftables",
    }
    default_timeout_factor = 1
    shares_kernel = True
    is_prefilled = True
    """Whether new machines get the programs and images at their creation, which saves time and memory."""

    def shares_disk(self) -> bool:
        return self.spec.disk_gb == 0

    @property
    def _volumes(self) -> Path:
        return self.state_directory.path / shared_disk.FOLDER

    def has_shared_storage(self) -> bool:
        """A lab of an earlier release gets it when all its machines start anew."""
        return self._volumes.exists() or not any(self.names().values())

    def get_architecture(self) -> str:
        return node_image.name_architecture(platform.machine())

    def needs_image_build(self) -> bool:
        return self._lacks_machines() and not node_image.path(self.spec.debian, self.spec.runtime).exists()

    def _lacks_machines(self) -> bool:
        return not all(os.path.isdir(self.state_directory.machines / machine.name) for machine in self.spec.machines)

    def get_store(self) -> MachineStore:
        return NspawnStore(self.spec, self.state_directory)

    def check_programs(self) -> None:
        _require_root()
        super().check_programs()

    def check_host(self) -> None:
        _require_root()
        if detection.is_selinux_enforcing() and not self.has_state():
            raise MissingTool(_advise("nspawn machines do not work while SELinux is enforcing"))
        self._refuse_another_lab()
        network.check_ranges(self.spec, self.leads_to_machines)
        network.check_bridge(self.spec, self.state_directory)

    def _prepare(self) -> None:
        host_kernel.prepare(self.spec.backend)
        if self.needs_image_build():
            self.image()
        self._ensure_keys()
        with LabRecord.locked(self.state_directory) as record:
            fixed_fields.save(self.spec, record)
        network.ensure(self.spec, self.state_directory)

    def prepare_deployment(self) -> None:
        """Unpacks the node bundle while another thread builds the images."""
        from k8sfromscratch.provisioning.artifacts import node_bundle  # loads slowly

        super().prepare_deployment()
        if self.is_prefilled and self._lacks_machines():
            for kind in ("runtime", "system"):
                node_bundle.unpack(node_bundle.ensure(kind, self.get_architecture()))

    def image(self) -> Path:
        """Returns the root file system of the machines. Builds it if it does not exist."""
        return node_image.ensure(self.spec.debian, self.spec.runtime)

    def launch(self, machine: MachineSpec) -> None:
        self._define(machine)
        self._get_boot_marker(machine.name).touch(0o600)
        self._start(machine)

    def ensure(self, machine: MachineSpec) -> bool:
        self.prepare()
        started = not self.is_running(machine.name)
        if started:
            self.launch(machine)
        weight = CONTROL_PLANE_WEIGHT if machine.role == "master" else 1
        cgroups.set_processor_weight(self.qualify(machine.name), weight)
        self._show_memory_limit(machine)
        self._wait_for_ssh(machine, BOOT_TIMEOUT_S * self.timeout_factor, is_started=started)
        return started

    def _show_memory_limit(self, machine: MachineSpec) -> None:
        """Waits for the first steps of systemd-nspawn, long before the kubelet starts. `_wait_for_ssh` reports a failure."""
        for _ in repeat(BOOT_TIMEOUT_S * self.timeout_factor, POLL_S):
            if cgroups.show_memory_limit(self.qualify(machine.name)) or not self.is_running(machine.name):
                return

    def stop(self, machine: MachineSpec, *, power_off: bool = False) -> None:
        known = LabRecord.load(self.state_directory).machines.get(machine.name)
        if power_off and known and known.pid and _is_alive(known):
            power.cut(self.qualify(machine.name), Path(known.root), known.pid)
        self._stop_machine(machine.name, power_off=power_off)

    def pause(self, machine: MachineSpec) -> None:
        cgroups.freeze(self.qualify(machine.name))

    def resume(self, machine: MachineSpec) -> None:
        cgroups.unfreeze(self.qualify(machine.name))

    def name_cable(self, name: str) -> str:
        return power.name_cable(self.qualify(name))

    def remove(self, name: str) -> None:
        self._stop_machine(name, power_off=True)
        if known := LabRecord.load(self.state_directory).machines.get(name):
            shutil.rmtree(known.root, ignore_errors=True)
        with LabRecord.locked(self.state_directory) as record:
            record.machines.pop(name, None)

    def path_on_machine(self, file: Path) -> str | None:
        return f"{SHIPPED_INSIDE}/{file.name}" if file.parent == SHIPPED else None

    def names(self) -> dict[str, bool]:
        return {name: _is_alive(known) for name, known in LabRecord.load(self.state_directory).machines.items()}

    def tear_down(self) -> None:
        for name in LabRecord.load(self.state_directory).machines:
            self.remove(name)
        network.remove(self.state_directory)
        shutil.rmtree(self.state_directory.path / "shared", ignore_errors=True)
        shutil.rmtree(self._volumes, ignore_errors=True)
        self._is_prepared = False

    def recover(self) -> None:
        _require_root()
        groups = cgroups.find_names(rf"{self.spec.name}-({'|'.join((*ROLES, *self.spec.pools))})-\d+")
        roots = [_read_root(pid) for group in groups for pid in cgroups.processes(group)]
        for root in roots:
            if root and (root.parents[2] / "record.json").exists():
                raise ProvisioningError(
                    f"the running lab {self.spec.name!r} belongs to {root.parents[2]}: remove it there",
                    code=Code.NAME_TAKEN,
                )
        with LabRecord.locked(self.state_directory) as record:
            for group in groups:
                name = group.removeprefix(f"{self.spec.name}-")
                record.machines[name] = MachineRecord(root=str(self.state_directory.machines / name), cgroup=group)
            record.network = network.find(self.spec)

    def _shared_directory(self) -> Path:
        """Returns the directory that all machines share. Creates it if it does not exist."""
        path = Path(self.spec.shared_directory or self.state_directory.path / "shared")
        path.mkdir(parents=True, exist_ok=True)
        return path

    def _refuse_another_lab(self) -> None:
        """Raises ProvisioningError if a lab with the same name from another checkout is running. Both would use the same cgroups
        and bridge, so starting this lab would kill its machines.
        """
        machines = LabRecord.load(self.state_directory).machines
        for machine in self.spec.machines:
            name = self.qualify(machine.name)
            is_ours = machine.name in machines and machines[machine.name].cgroup == name
            if not is_ours and cgroups.processes(name):
                raise ProvisioningError(
                    f"another lab named {self.spec.name!r} runs on this host: remove it where it was created, or set"
                    " `name` and `machine_cidr`",
                    code=Code.NAME_TAKEN,
                )

    def _define(self, machine: MachineSpec) -> None:
        """Creates the machine's own files. The directory has a temporary name until it is complete."""
        machine_directory = self.state_directory.machines / machine.name
        with LabRecord.locked(self.state_directory) as record:
            record.machines.setdefault(machine.name, MachineRecord(root=str(machine_directory)))
        if machine_directory.exists():
            return
        from k8sfromscratch.provisioning.artifacts import build as artifacts  # loads slowly
        from k8sfromscratch.provisioning.artifacts.environment import list_machine_trees

        image = self.image()
        built_artifacts = artifacts.ensure(
            self.get_architecture(), monitoring=self.spec.monitoring, alerts=bool(self.spec.alerts)
        )
        environment = built_artifacts.environment
        trees = [
            *(list_machine_trees(environment, is_master=machine.role == "master") if self.is_prefilled else ()),
            image,
        ]
        with new_directory(machine_directory) as fresh:
            for part in (*disk.DIRECTORIES, "root"):
                (fresh / part).mkdir(parents=True)
            (fresh / "upper").chmod(0o755)
            # Docker stores its images itself, and the roles load them.
            has_images = self.is_prefilled and self.spec.runtime == "containerd"
            store = image_store.ensure(image, built_artifacts) if has_images else None
            if store and not self.spec.disk_gb:
                image_store.copy_to(store, fresh / "containerd")
            for name, (mode, text) in self._own_files(machine).items():
                file = fresh / "upper" / name
                _make_directories_like(image, fresh / "upper", Path(name).parent)
                file.write_text(text)
                file.chmod(mode)
            if self.spec.disk_gb:
                disk.create(fresh, machine.disk_gb, store)
                for part in disk.DIRECTORIES:
                    shutil.rmtree(fresh / part)
            with LabRecord.locked(self.state_directory) as record:
                record.machines[machine.name].layers = [str(tree) for tree in trees]
        for tree in trees:
            layers.mark_used(tree, machine_directory)

    def _own_files(self, machine: MachineSpec) -> dict[str, tuple[int, str]]:
        seed_files = seed.files(
            self.spec, self.state_directory, machine, {"Name": "host0"}, name_servers=seed.host_name_servers()
        )
        return {**seed_files, "etc/machine-id": (0o444, f"{uuid.uuid4().hex}\n")}

    def _start(self, machine: MachineSpec) -> None:
        full_name = self.qualify(machine.name)
        with LabRecord.locked(self.state_directory) as record:
            known = record.machines[machine.name]
            known.cgroup = full_name
            if not self._volumes.exists() and not any(map(_is_alive, record.machines.values())):
                shared_disk.create(self._volumes, self.spec.disk_gb)
        cgroups.remove(full_name)
        # The kernel removes the network interface of an ended machine with a delay. nspawn would fail because its name
        # exists.
        attempt(["ip", "link", "delete", power.name_cable(full_name)])
        power.wait_for_disk(Path(known.root))
        joins = cgroups.create(full_name)
        limit_memory(full_name, machine.memory_mb << 20)
        command = self._build_boot_command(machine, known)
        console = self.state_directory.machines / f"{machine.name}.console"
        console.touch(mode=0o600)
        launcher: list[str | Path] = ["setsid", "sh", "-c", LAUNCH, "launch", console]
        launcher += ["sh", "-c", JOIN, "join", str(len(joins)), *joins]
        pid = int(run([*launcher, *command], env={"PATH": os.environ["PATH"], "LANG": "C.UTF-8"}))
        # If the process has ended already, `_wait_for_ssh` reports its console output.
        with LabRecord.locked(self.state_directory) as record, suppress(ProcessLookupError):
            record.machines[machine.name].pid, record.machines[machine.name].start_time = ProcessId.of(pid)

    def _build_boot_command(self, machine: MachineSpec, known: MachineRecord) -> list[str]:
        """Returns the command that mounts the root and runs systemd-nspawn. Creates missing mount points."""
        machine_directory = Path(known.root)
        data_directory = machine_directory / disk.MOUNT_POINT if disk.has_disk(machine_directory) else machine_directory
        for tree in known.layers:
            if not Path(tree).is_dir():
                raise ProvisioningError(
                    f"machine {machine.name} needs {tree}, which no longer exists: run `{self.state_directory.destroy_command}`, and create the lab again"
                )
        SHIPPED.mkdir(parents=True, exist_ok=True)
        (machine_directory / "root").mkdir(exist_ok=True)
        options = (
            f"lowerdir={':'.join(known.layers)},upperdir={data_directory / 'upper'},workdir={data_directory / 'work'}"
        )
        mounted = [
            "unshare",
            "--mount",
            "--propagation=private",
            *(disk.mount_words(machine_directory) if disk.has_disk(machine_directory) else ()),
            *shared_disk.mount_words(self._volumes),
            "sh",
            "-c",
            MOUNT,
            "mount",
            options,
            str(machine_directory / "root"),
            str(machine_directory / NEW_NAME_SERVERS),
        ]
        return [
            *mounted,
            "systemd-nspawn",
            "--quiet",
            "--boot",
            f"--directory={machine_directory / 'root'}",
            f"--bind={data_directory / 'containerd'}:/var/lib/containerd",
            f"--bind={data_directory / 'docker'}:/var/lib/docker",
            f"--bind-ro={SHIPPED}:{SHIPPED_INSIDE}",
            f"--bind={self._shared_directory()}:{SHARED_INSIDE}",
            *([f"--bind={self._volumes / disk.MOUNT_POINT}:{LAB_STORAGE}"] if self._volumes.exists() else []),
            f"--machine={self.qualify(machine.name)}",
            f"--hostname={machine.name}",
            f"--network-bridge={network.bridge_name(self.spec)}",
            "--register=no",
            "--keep-unit",
            "--capability=all",
            "--system-call-filter=@module bpf perf_event_open keyctl add_key",  # Cilium needs the second and the third
            "--resolv-conf=off",
            "--timezone=off",
            "--link-journal=no",
            # If nothing reads the console, the systemd of Debian 13 blocks in a shutdown as soon as its buffer is full.
            "--console=read-only",
        ]

    def _describe_console(self, name: str) -> str:
        console = self.state_directory.machines / f"{name}.console"
        return f"the end of its console output: {console.read_text(errors='replace')[-1500:]}"

    def _stop_machine(self, name: str, *, power_off: bool) -> None:
        known = LabRecord.load(self.state_directory).machines.get(name)
        if known is None:
            return
        if known.pid is not None and _is_alive(known):
            # After SIGTERM, nspawn requests a shutdown from the machine's systemd. Removing the cgroup kills remaining
            # processes.
            os.kill(known.pid, signal.SIGKILL if power_off else signal.SIGTERM)
            if not wait_until(lambda: not _is_alive(known), STOP_TIMEOUT_S + self.spec.shutdown_grace_s, POLL_S):
                os.kill(known.pid, signal.SIGKILL)
                wait_until(lambda: not _is_alive(known), FOREVER, POLL_S)
        if known.cgroup:
            cgroups.remove(known.cgroup)
        with LabRecord.locked(self.state_directory) as record:
            record.machines[name].pid = record.machines[name].start_time = None


def _require_root() -> None:
    if not detection.is_linux_root():
        raise MissingTool(_advise("nspawn machines need root on Linux", "run the command with sudo, or "))


def _advise(problem: str, first_choice: str = "") -> str:
    if provider := detection.detect_provider():
        return f"{problem}: {'' if detection.is_selinux_enforcing() else first_choice}set `provider: {provider}`"
    return detection.advise_installation()


def _make_directories_like(image: Path, upper: Path, directory: Path) -> None:
    """Creates the directory and its parents with their modes in the image, because directories in an upper layer hide
    those in lower layers.
    """
    for folder in reversed((directory, *directory.parents)):
        if folder != Path() and not (upper / folder).exists():
            (upper / folder).mkdir()
            if (image / folder).is_dir():
                shutil.copystat(image / folder, upper / folder)
            elif folder.name == ".ssh":
                (upper / folder).chmod(0o700)


def _read_root(pid: int) -> Path | None:
    """Returns the root directory of the machine if the process is systemd-nspawn."""
    try:
        program, *words = Path(f"/proc/{pid}/cmdline").read_text(errors="replace").split("\0")
    except (FileNotFoundError, ProcessLookupError):
        return None
    roots = (word.removeprefix("--directory=") for word in words if word.startswith("--directory="))
    return next(map(Path, roots), None) if program == "systemd-nspawn" else None


def _is_alive(known: MachineRecord) -> bool:
    return known.pid is not None and known.start_time is not None and ProcessId(known.pid, known.start_time).is_alive
