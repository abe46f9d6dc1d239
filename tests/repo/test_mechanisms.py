"""There is one way to wait in the provisioner, and one way to replace or lock a file. Copies lose a deadline or a sync.

This test reads the syntax tree. Planted violations show that it works.
"""

import ast
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
PACKAGE = ROOT / "k8sfromscratch"
PROVISIONER = (
    *(PACKAGE / name for name in ("provisioning", "machine_tool", "deploy.py", "tasks.py")),
    ROOT / "roles",
)


def is_named(node: ast.AST, *names: str) -> bool:
    """Recognizes any use of an attribute or an imported name, also under an alias."""
    match node:
        case ast.Attribute(attr=name) | ast.alias(name=name):
            return name in names
    return False


def is_sleep(node: ast.AST) -> bool:
    return is_named(node, "sleep")


def is_lock(node: ast.AST) -> bool:
    match node:
        case ast.alias(name="filelock") | ast.ImportFrom(module="filelock"):
            return True
    return is_named(node, "flock", "lockf")


def is_rename(node: ast.AST) -> bool:
    """`Path.replace` has one argument. That of `str` has two, and those of `datetime` and `dataclasses` have keywords."""
    match node:
        case ast.Attribute(ast.Name("os" | "Path"), "replace") | ast.Attribute(ast.Name("shutil"), "move"):
            return True
        case ast.ImportFrom("os" | "shutil", names):
            return any(is_named(name, "replace", "rename", "renames", "move") for name in names)
        case ast.Call(ast.Attribute(attr="replace"), [argument], []):
            return not isinstance(argument, ast.Starred)
        case ast.Call(ast.Attribute(attr="replace"), [], [ast.keyword("target")]):
            return True
        case ast.Call(function):
            return is_named(function, "rename", "renames")
    return False


@dataclass(frozen=True)
class Mechanism:
    home: str
    is_use: Callable[[ast.AST], bool]
    scope: Iterable[Path]
    others: dict[str, tuple[int, str]]
    """The modules that do another job with the same calls: the number of these calls, and the job."""
    planted: tuple[str, ...]


MECHANISMS = {
    "wait": Mechanism(
        "machine_tool/waiting.py",
        is_sleep,
        PROVISIONER,
        {
            "machine_tool/check_pods/pod_program.py": (2, "is the command of a pod, which has none of our modules"),
            "provisioning/keys/rotation.py": (1, "pauses once, because nothing shows that pods have read their token"),
        },
        (
            "pause = time.sleep",
            "from time import sleep as pause",
            "gevent.sleep(1)",
            "deployment.clock.sleep(1)",
        ),
    ),
    "replace a file": Mechanism(
        "linux/durable_files.py",
        is_rename,
        (PACKAGE, ROOT / "roles"),
        {
            "component_base/temporary_folder.py": (1, "names a lock after it has locked it"),
            "components/apiserver/audit/log_file.py": (1, "moves a full log aside"),
            "components/etcd/disk/lmdb_backend.py": (1, "adopts a synced copy while the database is closed"),
            "components/etcd/engine/snapshot_receiver.py": (1, "moves a received file into a new directory"),
            "components/etcd/restore.py": (1, "names a synced directory, and never replaces one"),
            "linux/beneath.py": (2, "moves entries by descriptors, in directories that pods can change"),
            "machine_tool/releases.py": (3, "moves directories, also between the layers of an overlay"),
            "machine_tool/volume_patch.py": (2, "hides a directory while it changes"),
            "native_runtime/images.py": (2, "adds and hides the directories of layers, under the store's lock"),
            "provisioning/manifests/downloads.py": (1, "moves a file whose name helm chooses"),
            "provisioning/providers/image_store.py": (1, "moves a directory out of its scratch space"),
            "volume_store/store.py": (3, "moves volumes, and renames their subvolumes"),
            # These methods have the same names, but belong to no path.
            "components/proxy/packet_rules.py": (1, "replaces rules"),
            "machine_tool/volume_files.py": (1, "renames a volume of a VolumeStore"),
            "provisioning/backups/take_over.py": (1, "replaces the keys of a KeyStore"),
            "provisioning/keys/key_copies.py": (1, "replaces the keys of a KeyStore"),
            "provisioning/keys/rotation.py": (1, "replaces the keys of a KeyStore"),
            "provisioning/providers/docker/provider.py": (1, "renames a container"),
        },
        (
            "draft.replace(path)",
            "draft.replace(target=path)",
            "draft.rename(path)",
            "os.replace(draft, path)",
            "os.rename(draft, path)",
            "from os import replace",
            "shutil.move(draft, path)",
        ),
    ),
    "lock a file": Mechanism(
        "linux/file_locks.py",
        is_lock,
        (PACKAGE, ROOT / "roles"),
        {},
        ("fcntl.flock(file, fcntl.LOCK_EX)", "from fcntl import lockf", "from filelock import FileLock"),
    ),
}


def count_uses(mechanism: Mechanism, tree: ast.AST) -> int:
    return sum(map(mechanism.is_use, ast.walk(tree)))


@cache
def count_in_file(path: Path) -> dict[str, int]:
    tree = ast.parse(path.read_text())
    return {job: count_uses(mechanism, tree) for job, mechanism in MECHANISMS.items()}


@pytest.mark.parametrize("job", MECHANISMS)
def test_only_one_module_does_the_job(job: str) -> None:
    mechanism = MECHANISMS[job]
    paths = [path for top in mechanism.scope for path in (top.rglob("*.py") if top.is_dir() else [top])]
    counts = {str(path.relative_to(ROOT)).removeprefix("k8sfromscratch/"): count_in_file(path)[job] for path in paths}
    assert counts.pop(mechanism.home)
    expected = {name: count for name, (count, _) in mechanism.others.items()}
    assert {name: count for name, count in counts.items() if count} == expected, f"use {mechanism.home}"


@pytest.mark.parametrize(("job", "planted"), [(job, text) for job in MECHANISMS for text in MECHANISMS[job].planted])
def test_planted_violations_are_found(job: str, planted: str) -> None:
    assert count_uses(MECHANISMS[job], ast.parse(planted))


@pytest.mark.parametrize("source", ["text.replace('a', 'b')", "replace(value, name='a')", "now.replace(hour=0)"])
def test_other_replacements_are_accepted(source: str) -> None:
    assert not count_uses(MECHANISMS["replace a file"], ast.parse(source))
