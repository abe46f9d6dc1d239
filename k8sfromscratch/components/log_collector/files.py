"""Finds and reads the log files of a node: those of containers, and files in the volumes of pods.

    /var/log/pods/NAMESPACE_POD_UID/CONTAINER/0.log          the runtime writes it, the kubelet renames it to 0.log.TIME
    /var/lib/kubelet/pods/UID/volumes/kubernetes.io~empty-dir/VOLUME/…
                                                             files that the annotation k8sfromscratch.io/log-files names

Containers can change both directories. `linux.beneath` therefore opens all files: a link cannot lead to a file of the node.
"""

import logging
import os
import re
from collections import Counter
from collections.abc import Callable, Iterator
from fnmatch import fnmatchcase
from pathlib import Path, PurePosixPath
from typing import Any, NamedTuple

from k8sfromscratch.api.objects import Object, annotations_of
from k8sfromscratch.api.pods.static_pods import MIRROR_ANNOTATION
from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.components.log_collector.decisions.records import ContainerLines, LogEntry, Origin
from k8sfromscratch.components.log_collector.pod_metadata import PodMetadata
from k8sfromscratch.components.log_collector.positions import Positions
from k8sfromscratch.components.log_collector.tail import Tail
from k8sfromscratch.linux.beneath import Directory

log = logging.getLogger(__name__)

ANNOTATION = "k8sfromscratch.io/log-files"
FILES_PER_POD_MAX = 200
"""Each file needs a descriptor, and one pod must not use those of all others."""
_LINE_STEP_NS = 100
"""Leaves room for the parts of a long line."""
_CONTAINER_LOG = re.compile(r"(\d+)\.log(\..+)?")


class Found(NamedTuple):
    """A log file: its path below the root directory, and the origin of its records."""

    path: str
    origin: Origin


class LogFiles:
    """The files below `root` that `find` returns. `parse` creates the records of one file."""

    def __init__(
        self,
        root: Path,
        find: Callable[[Directory], Iterator[Found]],
        create_parser: Callable[[], "ContainerLines | PlainLines"],
        positions: Positions,
    ) -> None:
        self._root, self._find, self._create_parser, self._positions = root, find, create_parser, positions
        self._tails: dict[tuple[str, int], tuple[Tail, ContainerLines | PlainLines]] = {}
        """Directory and inode -> the open file, and the parser with the parts of its last line."""
        self._origins: dict[tuple[str, int], Origin] = {}
        self._crowded: set[str] = set()

    def scan(self) -> None:
        """Opens new files, and closes deleted ones that have been read to their end."""
        try:
            root = Directory.at(self._root)
        except FileNotFoundError:
            return
        counts, crowded = Counter(origin.uid for origin in self._origins.values()), set[str]()
        with root:
            for path, origin in self._find(root):
                directory = path.rpartition("/")[0]
                try:
                    if (status := root.status(path)) is None:
                        continue
                    key = directory, status.st_ino
                    if key not in self._tails:
                        if counts[origin.uid] >= FILES_PER_POD_MAX:
                            crowded.add(f"{origin.namespace}/{origin.pod}")
                            continue
                        self._tails[key] = Tail(root.open_file(path), directory, self._positions), self._create_parser()
                        counts[origin.uid] += 1
                    self._origins[key] = origin
                except OSError as error:
                    log.debug("%s/%s is not read: %s", self._root, path, error)
        for pod in crowded - self._crowded:
            log.warning("pod %s has more than %d log files; the others are not read", pod, FILES_PER_POD_MAX)
        self._crowded = crowded

    def read(self, count_max: int) -> list[LogEntry]:
        """Returns the next records of all files, about `count_max`. Namespaces take turns if there are more."""
        records: list[LogEntry] = []
        for key, (tail, parser) in list(self._tails.items()):
            if len(records) >= count_max:
                break
            lines = list(tail.read())
            if not lines and tail.is_deleted:
                tail.close()
                self._positions.remove(tail.log_id)
                del self._tails[key], self._origins[key]
            records += [record for line in lines if (record := parser.parse(line, self._origins[key])) is not None]
        if len(records) >= count_max:
            served = {record.origin.namespace for record in records}
            self._tails = dict(sorted(self._tails.items(), key=lambda item: self._origins[item[0]].namespace in served))
        return records

    def commit(self) -> None:
        """Saves the positions of all records that `read` has returned."""
        for tail, parser in self._tails.values():
            if parser.is_complete:
                tail.commit()


class PlainLines:
    """Creates a record for each line of a file that an application writes. Its time is that of the reading.

    No two lines get the same time, because Loki drops an equal line with the same time as a duplicate.
    """

    is_complete = True

    def __init__(self, clock: Clock) -> None:
        self._clock, self._time_ns = clock, 0

    def parse(self, line: bytes, origin: Origin) -> LogEntry | None:
        self._time_ns = max(int(self._clock.now().timestamp() * 1e9), self._time_ns + _LINE_STEP_NS)
        return LogEntry(self._time_ns, line.decode(errors="replace"), origin) if line else None


def find_container_logs(pods: PodMetadata, root: Directory) -> Iterator[Found]:
    """Yields the logs of all containers, of each one the oldest first."""
    for pod_directory in sorted(root.entries()):
        namespace, _, rest = pod_directory.partition("_")
        name, _, uid = rest.partition("_")
        if not uid:
            continue
        try:
            with root.open_directory(pod_directory) as pod:
                for container in sorted(pod.entries()):
                    with pod.open_directory(container) as logs:
                        names = [found for entry in logs.entries() if (found := _CONTAINER_LOG.fullmatch(entry))]
                    origin = pods.build_origin("pods", namespace, name, uid, container)
                    # The present file has no suffix, and is newer than the renamed ones.
                    for found in sorted(names, key=lambda match: (int(match[1]), match[2] or "~")):
                        yield Found(f"{pod_directory}/{container}/{found[0]}", origin)
        except OSError:
            continue  # the kubelet has deleted the pod


def find_pod_files(pods: PodMetadata, pod_logs: Path, root: Directory) -> Iterator[Found]:
    """Yields the files that the annotations of pods name. They must be in volumes of the type emptyDir."""
    for listed in pods.list():
        pod = _resolve_mirror(listed, pod_logs)
        metadata = pod["metadata"]
        patterns = (metadata.get("annotations") or {}).get(ANNOTATION, "").split(",")
        for pattern in filter(None, map(str.strip, patterns)):
            for container, path in find_host_paths(pod, pattern):
                directory, _, names = path.rpartition("/")
                try:
                    with root.open_directory(directory) as found:
                        matching = sorted(name for name in found.entries() if fnmatchcase(name, names))
                except OSError:
                    continue  # the application has not created the directory yet
                origin = pods.build_origin("files", metadata["namespace"], metadata["name"], metadata["uid"], container)
                for name in matching:
                    inside = f"{pattern.rpartition('/')[0]}/{os.fsencode(name).decode(errors='replace')}"
                    yield Found(f"{directory}/{name}", origin._replace(detail=inside))


def _resolve_mirror(pod: Object, pod_logs: Path) -> Object:
    """Returns a mirror pod with the uid of its static pod, and any other pod unchanged.

    The author of a pod can write any uid into the annotation. The kubelet's log directory proves that the uid belongs to a
    pod with this namespace and name.
    """
    metadata, uid = pod["metadata"], annotations_of(pod).get(MIRROR_ANNOTATION)
    if uid and "/" not in uid and os.path.isdir(pod_logs / f"{metadata['namespace']}_{metadata['name']}_{uid}"):
        return {**pod, "metadata": {**metadata, "uid": uid}}
    return pod


def find_host_paths(pod: Object, pattern: str) -> Iterator[tuple[str, str]]:
    """Yields the container and the path below the kubelet's directory for a path in a container, such as `/logs/*.txt`.

    Containers that share a volume have the same files, which are read once.
    """
    place = PurePosixPath(pattern)
    if ".." in place.parts:  # could lead to the volume of another pod
        return
    volumes: dict[str, Any] = {volume["name"]: volume for volume in pod["spec"].get("volumes") or ()}
    seen = set()
    for container in (*pod["spec"]["containers"], *(pod["spec"].get("initContainers") or ())):
        for mount in container.get("volumeMounts") or ():
            if "emptyDir" not in volumes.get(mount["name"], {}) or not place.is_relative_to(mount["mountPath"]):
                continue
            inside = PurePosixPath(mount.get("subPath") or "") / place.relative_to(mount["mountPath"])
            path = f"{pod['metadata']['uid']}/volumes/kubernetes.io~empty-dir/{mount['name']}/{inside}"
            if path not in seen:
                seen.add(path)
                yield container["name"], path
