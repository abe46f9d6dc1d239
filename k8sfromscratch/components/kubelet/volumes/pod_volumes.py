"""Volumes of pods on disk, and the other files that the kubelet provides for containers.

    ROOT/pods/UID/volumes/kubernetes.io~TYPE/NAME     emptyDir, configMap, secret, projected, downwardAPI
    ROOT/pods/UID/volume-subpaths/CONTAINER/POSITION  mounts with a subPath (`sub_paths`)
    ROOT/pods/UID/containers/NAME/ATTEMPT             termination messages
    ROOT/pods/UID/etc-hosts

`persistent_volumes` finds the volumes of claims, and mounts volumes of CSI drivers.

The kubelet keeps no other state. Each step reads the disk and can be repeated, so a restarted kubelet continues.
Secrets and tokens are on a tmpfs. `volume_files` provides the files of a volume.

Containers can write to these directories at any time, so `linux.beneath` opens every path.
"""

import asyncio
import os
import stat
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods.spec import all_containers
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.cancellation import run_to_end
from k8sfromscratch.component_base.long_work import Pace, offload, run_sized, set_owner
from k8sfromscratch.components.kubelet.decisions.nested_mounts import group_mount_points
from k8sfromscratch.components.kubelet.decisions.volume_plugins import find_plugin
from k8sfromscratch.components.kubelet.decisions.volumes import FROM_OBJECTS, MOUNTED, volume_type
from k8sfromscratch.components.kubelet.log_files import delete_logs
from k8sfromscratch.components.kubelet.measurements import Measurements
from k8sfromscratch.components.kubelet.sources.objects import FRESH_S, Sources
from k8sfromscratch.components.kubelet.volumes.atomic_writer import measure_files, write_files
from k8sfromscratch.components.kubelet.volumes.host_paths import check_host_path
from k8sfromscratch.components.kubelet.volumes.mount_failure import MountFailure
from k8sfromscratch.components.kubelet.volumes.mount_points import fit_mount_points
from k8sfromscratch.components.kubelet.volumes.persistent_volumes import PersistentVolumes
from k8sfromscratch.components.kubelet.volumes.sub_paths import SUB_PATHS, SubPath, clear_sub_paths, mount_sub_path
from k8sfromscratch.components.kubelet.volumes.volume_files import ON_TMPFS, BuiltVolume, VolumeFiles
from k8sfromscratch.components.kubelet.volumes.writable_files import (
    HOSTS,
    locate_termination_log,
    read_termination_log,
    truncate_files,
)
from k8sfromscratch.core.containers.environment import ConfigError, expand_sub_path
from k8sfromscratch.core.containers.huge_pages import MEDIUM, find_page_bytes
from k8sfromscratch.core.containers.resources import size_memory_volume
from k8sfromscratch.core.containers.runtime_config import Device, Mount
from k8sfromscratch.linux import mounts
from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.linux.detached import detach

Mounting = Callable[[int], None]
"""Mounts a file system on a directory with this descriptor."""


class Volumes:
    """Volumes and files of all pods of the node."""

    def __init__(self, root: Path, sources: Sources, persistent: PersistentVolumes, measurements: Measurements) -> None:
        self._measurements = measurements
        self._wanted: dict[str, list[Object]] = {}
        """The volumes of each pod, by its UID."""
        self._present: dict[str, set[str]] = {}
        """The names of those that were set up."""
        self._root = root / "pods"
        self._files = VolumeFiles(sources)
        self._persistent = persistent

    def known_pods(self) -> list[str]:
        """Returns the UIDs of all pods that have a directory, including pods that no longer exist."""
        with self._pods() as pods:
            return sorted(pods.entries())

    def _pods(self) -> Directory:
        return Directory.at(self._root, make_mode=0o750)

    def _pod(self, uid: str) -> Directory:
        with self._pods() as pods:
            return pods.make_directory(uid, 0o750)

    # Setting up

    async def set_up(
        self,
        pod: Object,
        node_allocatable: Mapping[str, str],
        host_ips: tuple[str, ...],
        age_max_s: float = FRESH_S,
        *,
        is_refresh: bool = False,
    ) -> None:
        """Creates missing volumes and updates the others.

        `is_refresh` is true if containers already use the volumes. Raises MountFailure for the first volume that the pod
        cannot get. A refresh updates the other volumes first, so that a deleted ConfigMap does not let a token expire.
        """
        uid = pod["metadata"]["uid"]
        self._pod(uid).close()
        self._wanted[uid] = list(pod["spec"].get("volumes") or [])
        present = self._present.setdefault(uid, set())
        set_owner(pod["metadata"]["namespace"])
        mounted, pace, mount_points = [], Pace(), group_mount_points(pod)
        failure: MountFailure | None = None
        for volume in self._wanted[uid]:
            if pace.is_due():
                await pace.pause()
            try:
                if volume_type(volume) in MOUNTED:
                    mounted.append(volume)
                    continue
                with self._measurements.measure_storage("volume_mount", find_plugin(volume)):
                    points = mount_points.get(volume["name"], ())
                    await self._set_up_own(pod, volume, points, node_allocatable, host_ips, age_max_s)
                present.add(volume["name"])
            except (ConfigError, OSError, ApiError, TransportError) as error:
                failure = failure or MountFailure.of_step("MountVolume.SetUp", volume["name"], error)
                if not is_refresh:
                    raise failure from error
        results = await asyncio.gather(
            *(self._persistent.set_up(pod, volume, is_refresh=is_refresh) for volume in mounted), return_exceptions=True
        )
        for problem in (failure, *results):
            if problem is not None:
                raise problem
        for volume in mounted:
            _check_mode(pod, volume["name"], self._persistent.find(uid, volume["name"]).is_block_device)

    async def _set_up_own(
        self,
        pod: Object,
        volume: Object,
        points: Collection[str],
        node_allocatable: Mapping[str, str],
        host_ips: tuple[str, ...],
        age_max_s: float,
    ) -> None:
        """Sets up a volume that is not persistent. `points` are the mount points that it needs."""
        kind = volume_type(volume)
        if kind == "hostPath":
            if volume["hostPath"].get("type") and mounts.has_server(Path(volume["hostPath"]["path"])):
                await asyncio.wrap_future(detach(partial(check_host_path, volume)))
            else:
                check_host_path(volume)
        elif kind == "emptyDir":
            self._set_up_empty_dir(pod, volume, node_allocatable)
        elif kind in FROM_OBJECTS:
            if not self._files.is_counted(pod, volume):
                with self._pod(pod["metadata"]["uid"]) as directory:
                    exists = directory.status(_path(volume)) is not None
                self._files.count(pod, volume, await offload(self._measure, pod, volume) if exists else 0)
            async with self._files.build(pod, volume, node_allocatable, host_ips, age_max_s) as built:
                # A thread cannot be canceled. It would create and mount the volume again while it is deleted.
                await run_to_end(run_sized(built.size_bytes, self._write_files, pod, volume, built, points))

    def _measure(self, pod: Object, volume: Object) -> int:
        """Returns the size of the files that the kubelet has written before its restart."""
        with self._pod(pod["metadata"]["uid"]) as directory, directory.open_directory(_path(volume)) as found:
            return measure_files(found)

    def _write_files(self, pod: Object, volume: Object, built: BuiltVolume, points: Collection[str]) -> None:
        mode = 0o777 if volume_type(volume) == "configMap" else 0o1777
        mount = partial(mounts.mount_tmpfs, mode=mode) if volume_type(volume) in ON_TMPFS else None
        with self._open_volume(pod, volume, mode, mount) as directory:
            check_room = partial(built.check_room, directory.descriptor)
            write_files(directory, built.files, owner_gid=_fs_group(pod), mount_points=points, check_room=check_room)

    def count(self) -> Counter[tuple[str, str]]:
        """Returns the number of volumes by plugin and state: those that pods need, and those that are set up."""
        ready = {(uid, name): volume for uid, name, volume in self._persistent.list_ready()}
        found: Counter[tuple[str, str]] = Counter()
        for uid, volumes in self._wanted.items():
            for volume in volumes:
                persistent = ready.get((uid, volume["name"]))
                source = (
                    volume if persistent is None or persistent.persistent is None else persistent.persistent["spec"]
                )
                if plugin := find_plugin(source):
                    found[plugin, "desired_state_of_world"] += 1
                    is_present = persistent is not None or volume["name"] in self._present.get(uid, ())
                    found[plugin, "actual_state_of_world"] += is_present
        return found

    def _set_up_empty_dir(self, pod: Object, volume: Object, node_allocatable: Mapping[str, str]) -> None:
        options = volume.get("emptyDir") or {}
        medium = options.get("medium") or ""
        mount: Mounting | None = None
        if medium == "Memory":
            size_bytes = size_memory_volume(pod, options, node_allocatable)
            mount = partial(mounts.mount_tmpfs, size_bytes=size_bytes, mode=0o1777)
        elif medium.startswith(MEDIUM):
            settings = f"pagesize={find_page_bytes(pod, volume)},mode=777"
            mount = partial(mounts.mount_filesystem, "hugetlbfs", options=settings)
        elif medium:
            raise ConfigError(f"volume {volume['name']!r}: emptyDir medium {medium!r} is not supported")
        with self._open_volume(pod, volume, 0o1777 if medium == "Memory" else 0o777, mount):
            pass

    @contextmanager
    def _open_volume(self, pod: Object, volume: Object, mode: int, mount: Mounting | None) -> Iterator[Directory]:
        """Yields the volume's directory. A new one belongs to the pod's fsGroup."""
        directory, is_new = self._make_volume(pod, volume, mode, mount)
        with directory:
            if is_new and (gid := _fs_group(pod)) is not None:
                os.fchown(directory.descriptor, -1, gid)
                os.fchmod(directory.descriptor, mode | stat.S_ISGID)
            yield directory

    def _make_volume(self, pod: Object, volume: Object, mode: int, mount: Mounting | None) -> tuple[Directory, bool]:
        """Opens the volume's directory, and returns whether it is new. Mounts its file system once, if it has one."""
        parent_path, _, name = _path(volume).rpartition("/")
        with self._pod(pod["metadata"]["uid"]) as directory, directory.make_directory(parent_path, 0o750) as parent:
            is_new = parent.status(name) is None
            new_directory = parent.make_directory(name, mode)
            if mount is None or os.fstat(new_directory.descriptor).st_dev != os.fstat(parent.descriptor).st_dev:
                return new_directory, is_new
            with new_directory:
                mount(new_directory.descriptor)
            return parent.open_directory(name), True

    # For containers

    async def prepare_mounts(self, pod: Object, container: Object, attempt: int, env: Mapping[str, str]) -> list[Mount]:
        """Returns `container_mounts`. It opens each subPath, so only this pod may wait for the server of one."""
        work = partial(self.container_mounts, pod, container, attempt, env)
        opened = {
            use["name"] for use in container.get("volumeMounts") or () if use.get("subPath") or use.get("subPathExpr")
        }
        kinds = {volume_type(volume) for volume in pod["spec"].get("volumes") or () if volume["name"] in opened}
        return work() if kinds.isdisjoint((*MOUNTED, "hostPath")) else await asyncio.wrap_future(detach(work))

    def container_mounts(self, pod: Object, container: Object, attempt: int, env: Mapping[str, str]) -> list[Mount]:
        """Returns the container's volume mounts, /etc/hosts and the file for the termination message.

        Call `set_up` and `write_hosts` first. Mounts the container's subPaths and unmounts those of its last attempt.
        """
        uid = pod["metadata"]["uid"]
        with self._pod(uid) as directory:
            clear_sub_paths(directory, container["name"])
            found = [
                self._volume_mount(directory, pod, container, position, env)
                for position in range(len(container.get("volumeMounts") or []))
            ]
            fit_mount_points(pod, container, found, lambda volume: directory.open_directory(_path(volume)))
            mounted_paths = {mount.container_path.rstrip("/") for mount in found}
            if "/etc/hosts" not in mounted_paths and directory.status(HOSTS) is not None:
                found.append(Mount("/etc/hosts", str(self._root / uid / HOSTS)))
            message_path = container.get("terminationMessagePath") or "/dev/termination-log"
            if message_path not in mounted_paths:
                path = locate_termination_log(container["name"], attempt)
                directory.make_directory(path.rpartition("/")[0], 0o750).close()
                directory.overwrite_file(path, b"", 0o666)
                found.append(Mount(message_path, str(self._root / uid / path)))
        return found

    def _volume_mount(
        self, directory: Directory, pod: Object, container: Object, position: int, env: Mapping[str, str]
    ) -> Mount:
        mount = container["volumeMounts"][position]
        volume = next((v for v in pod["spec"].get("volumes") or [] if v["name"] == mount["name"]), None)
        if volume is None:
            raise ConfigError(f"container {container['name']}: volume {mount['name']!r} is not one of the pod's")
        uid = pod["metadata"]["uid"]
        host_path = self._host_path(uid, volume)
        propagation = mount.get("mountPropagation") or "None"
        sub_path = (
            expand_sub_path(mount["subPathExpr"], env) if mount.get("subPathExpr") else mount.get("subPath") or ""
        )
        if sub_path:
            wanted = SubPath(volume["name"], sub_path, container["name"], position, propagation)
            with Directory.at(host_path) as source:
                host_path = self._root / uid / mount_sub_path(directory, source, wanted)
        readonly = bool(mount.get("readOnly")) or volume_type(volume) in FROM_OBJECTS or _is_read_only(volume)
        return Mount(mount["mountPath"], str(host_path), readonly, propagation)

    def _host_path(self, uid: str, volume: Object) -> Path:
        """Returns the path of the whole volume. Containers can change its content, but none of its names."""
        if volume_type(volume) in MOUNTED:
            return self._persistent.find(uid, volume["name"]).path
        return (
            Path(volume["hostPath"]["path"]) if volume_type(volume) == "hostPath" else self._root / uid / _path(volume)
        )

    def list_groups(self, pod: Object) -> list[int]:
        """Returns the groups that the pod's persistent volumes add to its containers."""
        return self._persistent.list_groups(pod["metadata"]["uid"])

    def container_devices(self, pod: Object, container: Object) -> list[Device]:
        """Returns the persistent volumes that the container uses as block devices. Call `set_up` first."""
        volumes = {volume["name"]: volume for volume in pod["spec"].get("volumes") or ()}
        devices = []
        for entry in container.get("volumeDevices") or ():
            volume = volumes.get(entry["name"])
            if volume is None or volume_type(volume) not in MOUNTED:
                raise ConfigError(f"container {container['name']}: volume {entry['name']!r} is not a persistent volume")
            ready = self._persistent.find(pod["metadata"]["uid"], entry["name"])
            permissions = "mr" if _is_read_only(volume) else "mrw"
            devices.append(Device(entry["devicePath"], str(ready.path), permissions))
        return devices

    def write_hosts(self, pod: Object, content: str) -> None:
        with self._pod(pod["metadata"]["uid"]) as directory:
            directory.overwrite_file(HOSTS, content.encode(), 0o644)

    def termination_message(self, uid: str, name: str, attempt: int) -> str:
        """Returns the message that the container left, or an empty string."""
        try:
            with self._pods() as pods:
                path = f"{uid}/{locate_termination_log(name, attempt)}"
                return read_termination_log(pods, path).decode(errors="replace")
        except FileNotFoundError:
            return ""
        except OSError as error:
            return f"the termination message was not read: {error.strerror}"

    def limit_files(self) -> None:
        """Truncates large files that containers can write outside of their volumes. They could fill the node's disk."""
        with self._pods() as pods:
            for uid in pods.entries():
                with suppress(FileNotFoundError), pods.open_directory(uid) as directory:
                    truncate_files(directory)

    # Tearing down

    async def tear_down_volumes(self, uid: str) -> None:
        """Unmounts and deletes a pod's volumes. Keeps the termination messages. Raises OSError."""
        await self._release_mounted(uid)
        self._persistent.forget_pod(uid)
        await asyncio.to_thread(self._delete, uid, [f"{uid}/{SUB_PATHS}", f"{uid}/volumes"])
        self._forget(uid)

    def _forget(self, uid: str) -> None:
        self._wanted.pop(uid, None)
        self._present.pop(uid, None)
        self._files.forget_pod(uid)

    def has_driver_volumes(self, uid: str) -> bool:
        """Returns whether `tear_down_volumes` calls a CSI driver, which can be slow."""
        return self._persistent.has_driver_volumes(uid)

    async def remove_pod(self, uid: str, log_directory: str = "") -> None:
        """Deletes everything of the pod, including its logs if their directory is known. Raises OSError."""
        await self._release_mounted(uid)
        await asyncio.to_thread(self._delete, uid, [uid])
        self._persistent.forget_pod(uid)
        self._forget(uid)
        if log_directory:
            await asyncio.to_thread(delete_logs, Path(log_directory))

    async def _release_mounted(self, uid: str) -> None:
        """Releases volumes of CSI drivers, NFS servers and the shared storage. First unmounts the subPaths, which would
        keep volumes of drivers busy.
        """
        if self._persistent.has_driver_volumes(uid):
            await asyncio.to_thread(self._unmount_sub_paths, uid)
            with self._measurements.measure_storage("volume_unmount", "kubernetes.io/csi"):
                await self._persistent.tear_down(uid)
        else:
            await self._persistent.tear_down(uid)

    def _unmount_sub_paths(self, uid: str) -> None:
        with self._pod(uid) as directory:
            if directory.status(SUB_PATHS) is not None:
                with directory.open_directory(SUB_PATHS) as sub_paths:
                    mounts.unmount_below(sub_paths)

    def _delete(self, uid: str, paths: Sequence[str]) -> None:
        """Deletes nothing that is still mounted: `Directory.delete` raises OSError at a mount point.

        CSI volumes must be released first.
        """
        with self._pods() as pods:
            if pods.status(uid) is None:
                return
            with pods.open_directory(uid) as directory:
                mounts.unmount_below(directory)
            for path in paths:
                pods.delete(path)


def _check_mode(pod: Object, name: str, is_block_device: bool) -> None:
    """Raises MountFailure if a container mounts a block device, or uses a file system as a device."""
    mode, field = ("Block", "volumeMounts") if is_block_device else ("Filesystem", "volumeDevices")
    if any(use["name"] == name for container in all_containers(pod) for use in container.get(field) or ()):
        raise MountFailure.of_claim(name, f"volume {name} has volumeMode {mode}, but is specified in {field}")


def _is_read_only(volume: Object) -> bool:
    return any(bool((volume.get(kind) or {}).get("readOnly")) for kind in ("persistentVolumeClaim", "csi", "nfs"))


def _path(volume: Object) -> str:
    """Returns the path below the pod's directory."""
    return f"volumes/{find_plugin(volume).replace('/', '~')}/{volume['name']}"


def _fs_group(pod: Object) -> int | None:
    gid = (pod["spec"].get("securityContext") or {}).get("fsGroup")
    return None if gid is None else int(gid)
