"""Packs the machine tool as a zip application. Runs on the control host."""

import hashlib
import io
import zipfile
from functools import cache
from pathlib import Path

PACKAGE = Path(__file__).parents[1]
SHARED = (
    *("api/conditions.py", "api/objects.py", "core/on_demand.py", "api/pods/spec.py", "api/times.py"),
    "core/backup_status.py",
    "api/data/descriptors.py",
    "core/heavy_writer.py",
    "api/pods/problems.py",
    "component_base/tls/lenient.py",
    "components/backup/etcd_tool.py",
    "core/backoff.py",
    "core/protocols/etcd/messages.py",
    "core/protocols/rpc/protobuf.py",
    "components/backup/restic.py",
    "core/lifecycle/volume_copies.py",
    "linux/beneath.py",
    "linux/btrfs_usage.py",
    "linux/kernel_tables.py",
    *(
        f"volume_store/{name}.py"
        for name in ("decisions/sizes", "deleted", "images", "moments", "nfs", "programs", "shared", "store", "users")
    ),
    "linux/durable_files.py",
    "linux/file_locks.py",
)
"""Our other modules that the tool imports. The zip file hides the installed package."""
MAIN = b"import sys\nfrom k8sfromscratch.machine_tool.main import main\nmain(sys.argv[1])\n"


@cache
def pack_tool() -> tuple[str, bytes]:
    """Returns a name that identifies the content, and the zip file."""
    contents = {"__main__.py": MAIN}
    for module in (*sorted(Path(__file__).parent.rglob("*.py")), *(PACKAGE / name for name in SHARED)):
        name = module.relative_to(PACKAGE.parent)
        contents |= {(folder / "__init__.py").as_posix(): b"" for folder in name.parents[:-1]}
        contents[name.as_posix()] = module.read_bytes()
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:
        for path, content in contents.items():
            archive.writestr(zipfile.ZipInfo(path), content)  # without a time, so that the name stays the same
    return hashlib.sha256(packed.getvalue()).hexdigest()[:16], packed.getvalue()
