"""Watches the manifests of static pods: a directory, or a single file (`--pod-manifest-path`).

    /etc/kubernetes/manifests/etcd.yaml ──► decisions.static_pods ──► handler(pods by UID)

Files whose names begin with a dot are ignored, so that a program can write a file completely before it renames it. If a
changed file is not valid, its last pod continues to run.
"""

import asyncio
import logging
from collections.abc import Callable, Mapping
from pathlib import Path

from k8sfromscratch.api.objects import Object, key_of
from k8sfromscratch.components.kubelet.decisions.static_pods import InvalidManifest, build_static_pod

log = logging.getLogger(__name__)

CHECK_S = 1.0
MANIFEST_BYTES_MAX = 10 << 20

Signature = tuple[int, int, int]
"""Inode, time of the last change and size of a file."""


class Manifests:
    """The static pods of one node."""

    def __init__(self, path: Path, node: str) -> None:
        self._path, self._node = path, node
        self._files: dict[Path, tuple[Signature, Object | None]] = {}
        """By path: the signature, and the last valid pod."""

    async def run(self, on_change: Callable[[Mapping[str, Object]], None]) -> None:
        """Calls `on_change` with all static pods by UID at the start, and after each change."""
        known: Mapping[str, Object] | None = None
        while True:
            found = self._read()
            if known is None or found.keys() != known.keys():
                known = found
                on_change(found)
            await asyncio.sleep(CHECK_S)

    def _read(self) -> dict[str, Object]:
        files = {}
        for path, signature in self._list().items():
            last = self._files.get(path)
            is_known = last is not None and last[0] == signature
            files[path] = last if is_known and last else (signature, self._parse(path, last[1] if last else None))
        self._files = files
        pods: dict[str, Object] = {}
        for path in sorted(files):
            pod = files[path][1]
            if pod is None:
                continue
            if any(key_of(other) == key_of(pod) for other in pods.values()):
                log.error("%s: another file contains a static pod with the same name", path)
            else:
                pods[pod["metadata"]["uid"]] = pod
        return pods

    def _list(self) -> dict[Path, Signature]:
        found = {}
        try:
            paths = list(self._path.iterdir()) if self._path.is_dir() else [self._path]
            for path in paths:
                if path.is_file() and not path.name.startswith("."):
                    status = path.stat()
                    found[path] = (status.st_ino, status.st_mtime_ns, status.st_size)
        except FileNotFoundError as error:
            log.debug("%s: %s", self._path, error)
        except OSError as error:
            # The files are probably still there, so the pods continue.
            log.error("cannot read the manifests of static pods: %s", error)
            return {path: signature for path, (signature, _) in self._files.items()}
        return found

    def _parse(self, path: Path, last: Object | None) -> Object | None:
        try:
            if path.stat().st_size > MANIFEST_BYTES_MAX:
                raise InvalidManifest(f"the file is larger than {MANIFEST_BYTES_MAX} bytes")
            return build_static_pod(path.read_bytes(), str(path), self._node)
        except (InvalidManifest, OSError) as error:
            log.error("cannot process the manifest %s: %s", path, error)
            return last
