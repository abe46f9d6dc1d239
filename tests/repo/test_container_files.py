"""Only `linux.beneath` opens files that containers can change: a plain path may lead to a file of the node."""

import ast
from pathlib import Path

import pytest

KUBELET = Path(__file__).resolve().parents[2] / "k8sfromscratch" / "components" / "kubelet"

PLAIN_PATHS = {
    "devices/manager.py": "sockets of plugins and the file with their devices, which only root can write",
    "dra/claims.py": "the kubelet's file with the devices of claims, which only root can write",
    "images/credential_plugins.py": "files that flags name",
    "images/credentials.py": "the node's config.json, which only root can write",
    "images/records.py": "a directory that no container mounts",
    "node/certificates.py": "certificates that flags name, and those below --cert-dir",
    "node/machine.py": "/proc, /sys and /etc of the node",
    "node_resources/pod_resources.py": "the directory of the kubelet's own socket",
    "node_resources/state_file.py": "files with the allocations of containers, which only root can write",
    "options.py": "the directory that a flag names",
    "pods/manifests.py": "manifests of static pods, which a flag names",
    "pressure/eviction.py": "the size of the disks",
    "pressure/image_collector.py": "the size of the disk",
    "pressure/pod_storage.py": "only whether a directory exists; `du` follows no links",
    "pressure/spare_space.py": "one file in the kubelet's own directory, which only root can write",
    "server/cadvisor_metrics.py": "the topology of the processors in /sys, and the device of the kubelet's directory",
    "volumes/csi_layout.py": "mount points of CSI volumes and the records next to them, never files in a volume",
    "volumes/host_paths.py": "paths that the pod's author chooses freely",
    "volumes/nfs_volumes.py": "mount points of NFS volumes, which no container mounts, never files in a volume",
    "volumes/shared_storage.py": "the link to the shared storage, which only root can write",
    "volumes/shared_volumes.py": "the links to shared volumes, which no container can change, never files in a volume",
    "volumes/single_pod.py": "empty records in the pods' directories, which no container mounts",
    "volumes/plugin_registration.py": "sockets of plugins, which only root can create",
}
"""Modules that never touch a file that a container can change."""

TRUSTED = {
    *("_root(path, _LOG)", "_root(pod_directory, _POD)", "self._root", "self._directory", "pods_root", "host_path"),
    *("links", "log_root"),
}
"""Arguments of `Directory.at`, which follows links: no container can change a name in these paths."""

MODULES = {"glob", "shutil", "tempfile"}
OS_FUNCTIONS = {"dup", "fchmod", "fchown", "fdopen", "fstat", "fstatvfs", "strerror"}
PATH_METHODS = {name for name in dir(Path) if callable(getattr(Path, name)) and not name.startswith("_")} - {
    # These look only at the text of a path, or other types have them too.
    *("as_posix", "as_uri", "group", "is_absolute", "is_relative_to", "is_reserved", "joinpath", "match"),
    *("relative_to", "replace", "with_name", "with_stem", "with_suffix"),
}


def plain_paths(source: str) -> list[str]:
    """Returns the calls and imports in the source that use a plain path."""
    found = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import | ast.ImportFrom):
            names = [node.module or ""] if isinstance(node, ast.ImportFrom) else [alias.name for alias in node.names]
            found += [name for name in names if name in MODULES]
        elif isinstance(node, ast.Call) and not _is_allowed(node):
            found.append(ast.unparse(node))
    return found


def _is_allowed(call: ast.Call) -> bool:
    name = ast.unparse(call.func)
    if name == "Directory.at":
        return ast.unparse(call.args[0]) in TRUSTED
    if isinstance(call.func, ast.Attribute):
        is_os = ast.unparse(call.func.value) in ("os", "os.path")
        return call.func.attr in OS_FUNCTIONS if is_os else call.func.attr not in PATH_METHODS
    return name != "open"


def test_the_kubelet_uses_no_plain_path_for_files_of_containers() -> None:
    sources = {str(path.relative_to(KUBELET)): path.read_text() for path in KUBELET.rglob("*.py")}
    found = {name: calls for name, source in sources.items() if (calls := plain_paths(source))}
    assert {name: calls for name, calls in found.items() if name not in PLAIN_PATHS} == {}
    assert found.keys() == PLAIN_PATHS.keys()


@pytest.mark.parametrize(
    "source",
    [
        "import shutil",
        "from tempfile import mkdtemp",
        "open(path)",
        "os.open(path, 0)",
        "os.path.exists(path)",
        "path.read_text()",
        "(volume / name).unlink()",
        "Directory.at(volume / name)",
    ],
)
def test_each_way_to_use_a_plain_path_is_found(source: str) -> None:
    assert plain_paths(source) != []


def test_uses_of_open_files_are_allowed() -> None:
    assert plain_paths("with Directory.at(self._root) as d:\n    os.fstat(d.open_file('x'))\n    d.delete('x')") == []
