"""Builds the files that a container sees, and makes them its root.

    /            the image's layers, and above them an empty directory for changes (overlayfs)
    /proc, /sys  what the kernel shows, limited to the container's namespaces
    /dev         a few harmless devices
    volumes      files and directories of the machine

All mounts exist only in the container's mount namespace. They disappear with its last process, so nothing is left to
clean up, not even after a crash. The image and the volumes can contain any links, so `linux.beneath` opens each place.
No mount except that of /dev's own files opens device files, so a container cannot reach a disk through one it creates.
"""

import os
import stat
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from k8sfromscratch.linux import mounts
from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.linux.cgroups import list_hierarchies
from k8sfromscratch.linux.mount_trees import NO_DEVICES, PROPAGATIONS, READ_ONLY, copied, place, set_attributes
from k8sfromscratch.native_runtime import namespaces, terminal
from k8sfromscratch.native_runtime.specification import Container, Device

DEVICES = (
    Device("/dev/null", False, os.makedev(1, 3)),
    Device("/dev/zero", False, os.makedev(1, 5)),
    Device("/dev/full", False, os.makedev(1, 7)),
    Device("/dev/random", False, os.makedev(1, 8)),
    Device("/dev/urandom", False, os.makedev(1, 9)),
    Device("/dev/tty", False, os.makedev(5, 0)),
)
LINKS = {"ptmx": "pts/ptmx", "fd": "/proc/self/fd", "stdin": "/proc/self/fd/0", "stdout": "/proc/self/fd/1"} | {
    "stderr": "/proc/self/fd/2"
}
SHARED_MEMORY = "mode=1777,size=64m"
_TERMINALS = "newinstance,ptmxmode=0666,mode=0620,gid=5"


def enter_root(container: Container, directory: Path, sandbox: int | None) -> terminal.Terminal | None:
    """Moves this process to a new mount namespace with the container's files. Returns its terminal if it has one.

    `directory` is the container's own directory, and `sandbox` a pidfd of the pod's sandbox, if there is one. Raises
    OSError.
    """
    with ExitStack() as stack:
        shared_memory = stack.enter_context(_shared_memory(container, sandbox))
        namespaces.unshare(["mnt"])
        # Copied before `isolate_mounts`, so that a volume can pass on later mounts.
        volumes = [(mount, stack.enter_context(copied(mount.source))) for mount in container.mounts]
        mounts.isolate_mounts()
        root = stack.enter_context(_mount_layers(container, directory))
        _mount_kernel_files(root, container)
        console = _fill_dev(root, container)
        if shared_memory is None:
            with root.locate_in_root("/dev/shm", make="directory") as target:
                mounts.mount_filesystem("tmpfs", target, SHARED_MEMORY)
        else:
            _place(root, shared_memory, "/dev/shm")
        for mount, tree in volumes:
            attributes = (0 if container.is_privileged else NO_DEVICES) | (READ_ONLY if mount.is_readonly else 0)
            # Mounts below a read-only volume stay writable, as in Kubernetes without recursiveReadOnly.
            set_attributes(tree, attributes & NO_DEVICES, propagation=PROPAGATIONS[mount.propagation])
            set_attributes(tree, attributes, with_submounts=False)
            _place(root, tree, mount.target)
        _protect(root, container)
        mounts.change_root(root.descriptor)
    return console


def enter_empty_root(directory: Path) -> None:
    """Gives a sandbox a mount namespace that contains only the shared memory of the pod. `directory` must be empty."""
    namespaces.unshare(["mnt"])
    mounts.isolate_mounts()
    with Directory.at(directory) as place_:
        mounts.mount_filesystem("tmpfs", place_.descriptor, SHARED_MEMORY)
    with Directory.at(directory) as root:
        mounts.change_root(root.descriptor)


@contextmanager
def _shared_memory(container: Container, sandbox: int | None) -> Iterator[int | None]:
    """Yields a copy of the mount for /dev/shm: that of the sandbox or of the machine, or None for a new one."""
    if "ipc" in container.namespaces.shared_with_host:
        with copied("/dev/shm") as tree:
            yield tree
    elif sandbox is None:
        yield None
    else:
        own = os.open("/proc/self/ns/mnt", os.O_RDONLY)
        try:
            namespaces.join(sandbox, ["mnt"])
            with copied("/") as tree:
                namespaces.enter(own)
                yield tree
        finally:
            os.close(own)


@contextmanager
def _mount_layers(container: Container, directory: Path) -> Iterator[Directory]:
    for name in ("upper", "work", "root"):
        (directory / name).mkdir(exist_ok=True, mode=0o755)
    os.chdir(Path(container.layers[0]).parent)
    with Directory.at(directory / "root") as place_:
        names, upper, work = [Path(layer).name for layer in container.layers], directory / "upper", directory / "work"
        mounts.mount_writable_layers(names, upper, work, place_.descriptor, has_devices=container.is_privileged)
    with Directory.at(directory / "root") as root:  # opened again: the first descriptor is below the mount
        yield root


def _mount_kernel_files(root: Directory, container: Container) -> None:
    for kind, path in (("proc", "/proc"), ("sysfs", "/sys"), ("tmpfs", "/dev")):
        with root.locate_in_root(path, make="directory") as target:
            options = "mode=755,size=64k" if kind == "tmpfs" else ""
            mounts.mount_filesystem(kind, target, options, has_devices=container.is_privileged)
    _place_groups(root, container)
    if not container.is_privileged:
        with root.locate_in_root("/sys") as target:
            set_attributes(target, READ_ONLY)


def _place_groups(root: Directory, container: Container) -> None:
    """Shows the control groups at /sys/fs/cgroup: those of the container, or all if it is privileged."""
    hierarchies = list_hierarchies()
    if Path("/sys/fs/cgroup") not in hierarchies:  # version 1 has a directory for each hierarchy
        with root.locate_in_root("/sys/fs/cgroup") as target:
            mounts.mount_filesystem("tmpfs", target, "mode=755,size=64k")
    for hierarchy in hierarchies:
        group = "" if container.is_privileged else container.group
        with copied(f"{hierarchy}{group}") as tree:
            _place(root, tree, str(hierarchy))


def _fill_dev(root: Directory, container: Container) -> terminal.Terminal | None:
    """Creates the files in /dev. Returns the container's terminal if it has one."""
    devices = {device.target: device for device in (*DEVICES, *container.devices)}
    if container.is_privileged:
        for device in devices.values():
            above, name = os.path.split(device.target)
            with root.locate_in_root(above, make="directory") as directory:
                _make_device(device, directory, name)
    else:
        _mount_devices(root, devices.values())
    with root.locate_in_root("/dev") as directory:
        for name, target in LINKS.items():
            os.symlink(target, name, dir_fd=directory)
    with root.locate_in_root("/dev/pts", make="directory") as place_:
        mounts.mount_filesystem("devpts", place_, _TERMINALS, has_devices=True)
    with root.locate_in_root("/dev/mqueue", make="directory") as place_:
        mounts.mount_filesystem("mqueue", place_)
    if not container.process.has_terminal:
        return None
    console = terminal.open_terminal(root)
    with copied(f"/proc/self/fd/{console.slave}") as tree:
        _place(root, tree, "/dev/console")
    return console


def _mount_devices(root: Directory, devices: Iterable[Device]) -> None:
    """Creates the devices on a file system of their own, and mounts each at its place.

    The container can use these files, but it cannot create others that work.
    """
    with ExitStack() as stack:
        trees = []
        with root.locate_in_root("/dev") as dev:
            mounts.mount_filesystem("tmpfs", dev, "mode=755,size=64k", has_devices=True)
        with root.locate_in_root("/dev") as directory:
            for number, device in enumerate(devices):
                _make_device(device, directory, str(number))
                trees.append((device, stack.enter_context(copied(f"/proc/self/fd/{directory}/{number}"))))
            mounts.unmount(directory)
        for device, tree in trees:
            _place(root, tree, device.target)


def _make_device(device: Device, directory: int, name: str) -> None:
    os.mknod(name, stat.S_IFBLK if device.is_block else stat.S_IFCHR, device.number, dir_fd=directory)
    os.chmod(name, 0o666, dir_fd=directory)


def _place(root: Directory, tree: int, path: str) -> None:
    kind = "directory" if stat.S_ISDIR(os.fstat(tree).st_mode) else "file"
    with root.locate_in_root(path, make=kind) as target:
        found = "directory" if stat.S_ISDIR(os.fstat(target).st_mode) else "file"
        if found != kind:
            raise OSError(f"a {kind} cannot be mounted at {path}, because the container has a {found} there")
        place(tree, target)


def _protect(root: Directory, container: Container) -> None:
    """Hides files of the kernel that show too much, and prevents writes to others. Ignores those that do not exist."""

    def mask(target: int) -> None:
        if stat.S_ISDIR(os.fstat(target).st_mode):
            mounts.mount_filesystem("tmpfs", target, "ro")
        else:
            with root.locate_in_root("/dev/null") as null, copied(f"/proc/self/fd/{null}") as tree:
                place(tree, target)

    def refuse_writes(target: int) -> None:
        with copied(f"/proc/self/fd/{target}") as tree:
            set_attributes(tree, READ_ONLY)
            place(tree, target)

    actions: tuple[tuple[Sequence[str], Callable[[int], None]], ...] = (
        (container.masked_paths, mask),
        (container.readonly_paths, refuse_writes),
    )
    for paths, action in actions:
        for path in paths:
            try:
                with root.locate_in_root(path) as target:
                    action(target)
            except FileNotFoundError:
                continue
    if container.is_root_readonly:
        set_attributes(root.descriptor, READ_ONLY, with_submounts=False)
