"""Keeps the nspawn machines of a snapshot as copies of their directories.

    SNAPSHOT/machines/NAME          copy of the machine's directory, with its disk
             machines/NAME.layers   its lower layers, which stay in the cache
             shared                 copy of the lab's own shared directory
             volumes                copy of the disk with the shared volumes; earlier releases had none

An export contains the lower layers too, and an import stores them in `.cache/imported-layers`. It does not use a layer
of the cache that only has the same name: that one may contain other versions of Debian's packages.
"""

import hashlib
import json
import platform
import re
import shutil
from collections.abc import Iterable, Iterator
from pathlib import Path

from k8sfromscratch.linux.durable_files import new_directory
from k8sfromscratch.provisioning.artifacts import layers
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.paths import CACHE_DIR
from k8sfromscratch.provisioning.providers import seed
from k8sfromscratch.provisioning.providers.base import MachineStore, Part
from k8sfromscratch.provisioning.providers.nspawn import disk, shared_disk
from k8sfromscratch.provisioning.providers.record import LabRecord, MachineRecord
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.shell import feed, require_root, run, stream

IMPORTED = CACHE_DIR / "imported-layers"
NEW_NAME_SERVERS = "resolv.conf"
"""File in a machine's directory. The next start moves it into the machine."""
COPY_TIMEOUT_S = 3600
_TAR = ("tar", "--format=posix", "--numeric-owner", "--sparse", "--xattrs", "--xattrs-include=*")
_PART = re.compile(r"layer-(?P<layer>[0-9a-f]{16})\.tar|machines\.tar")


class NspawnStore(MachineStore):
    def __init__(self, spec: ClusterSpec, state_directory: StateDirectory) -> None:
        self._home = state_directory
        require_root("a snapshot of nspawn machines")
        self._spec = spec

    def get_architecture(self) -> str:
        return platform.machine()

    def save(self, machine: str, directory: Path) -> None:
        known = LabRecord.load(self._home).machines[machine]
        (directory / "machines").mkdir(exist_ok=True)
        disk.wait_released(Path(known.root, disk.FILE))
        _copy(Path(known.root), directory / "machines" / machine)
        trees = {_identify(Path(tree)): tree for tree in known.layers}
        (directory / "machines" / f"{machine}.layers").write_text(json.dumps(trees))
        for tree in known.layers:
            layers.mark_used(Path(tree), directory)
        if self._has_shared(machine) and (self._home.path / "shared").exists():
            _copy(self._home.path / "shared", directory / "shared")
        if machine == self._spec.machines[0].name and (volumes := self._home.path / shared_disk.FOLDER).exists():
            disk.wait_released(volumes / disk.FILE)
            _copy(volumes, directory / shared_disk.FOLDER)

    def check(self, directory: Path) -> None:
        for machine in self._spec.machines:
            _find_layers(directory, machine.name)

    def restore(self, machine: str, directory: Path) -> None:
        trees = _find_layers(directory, machine).values()
        root = self._home.machines / machine
        with LabRecord.locked(self._home) as record:
            record.machines[machine] = MachineRecord(root=str(root), layers=[str(tree) for tree in trees])
        shutil.rmtree(root, ignore_errors=True)
        _copy(directory / "machines" / machine, root)
        (root / NEW_NAME_SERVERS).write_text(seed.host_name_servers())
        for tree in trees:
            layers.mark_used(tree, root)
        if self._has_shared(machine) and (directory / "shared").exists():
            shutil.rmtree(self._home.path / "shared", ignore_errors=True)
            _copy(directory / "shared", self._home.path / "shared")
        if machine == self._spec.machines[0].name and (directory / shared_disk.FOLDER).exists():
            _copy(directory / shared_disk.FOLDER, self._home.path / shared_disk.FOLDER)

    def _has_shared(self, machine: str) -> bool:
        """Returns whether the shared directory is copied together with this machine. The user's own one is not."""
        return machine == self._spec.machines[0].name and not self._spec.shared_directory

    def export_parts(self, directory: Path) -> Iterator[Part]:
        names = [name for name in ("machines", "shared", shared_disk.FOLDER) if (directory / name).exists()]
        yield "machines.tar", stream([*_TAR, "-cf", "-", "-C", directory, *names])
        trees: dict[str, Path] = {}
        for machine in self._spec.machines:
            trees |= _find_layers(directory, machine.name)
        for identity, tree in trees.items():
            yield f"layer-{identity}.tar", stream([*_TAR, "-cf", "-", "-C", tree, "."])

    def import_part(self, directory: Path, name: str, chunks: Iterable[bytes]) -> None:
        match = _PART.fullmatch(name)
        if match is None:
            raise ProvisioningError(f"the snapshot contains the unknown part {name!r}", code=Code.SNAPSHOT_DAMAGED)
        if match["layer"] is None:
            feed([*_TAR, "-xpf", "-", "-C", directory], chunks)
            return
        tree = IMPORTED / match["layer"]
        with cache_lock(IMPORTED.name):
            if not tree.exists():
                with new_directory(tree) as fresh:
                    feed([*_TAR, "-xpf", "-", "-C", fresh], chunks)
            layers.mark_used(tree, directory)

    def delete(self, directory: Path) -> None:
        shutil.rmtree(directory, ignore_errors=True)
        if IMPORTED.exists():
            with cache_lock(IMPORTED.name):
                layers.prune(IMPORTED, ())


def _identify(tree: Path) -> str:
    """Returns the ID of a layer. A layer never changes, and one that is built again has another time."""
    if tree.parent == IMPORTED:
        return tree.name
    return hashlib.sha256(f"{tree.name} {tree.stat().st_mtime_ns}".encode()).hexdigest()[:16]


def _find_layers(directory: Path, machine: str) -> dict[str, Path]:
    """Returns the lower layers of a saved machine by their IDs, uppermost first. Raises ProvisioningError if one is missing."""
    found = {}
    for identity, path in json.loads((directory / "machines" / f"{machine}.layers").read_text()).items():
        candidates = (tree for tree in (IMPORTED / identity, Path(path)) if tree.is_dir())
        tree = next((tree for tree in candidates if _identify(tree) == identity), None)
        if tree is None:
            raise ProvisioningError(
                f"the snapshot needs {path}, which was deleted from the cache: restore an exported file, or save a new"
                " snapshot"
            )
        found[identity] = tree
    return found


def _copy(source: Path, target: Path) -> None:
    run(["cp", "--archive", "--reflink=auto", "--no-target-directory", source, target], timeout_s=COPY_TIMEOUT_S)
