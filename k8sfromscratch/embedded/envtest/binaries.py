"""Writes the folder from which envtest, setup-envtest and kube-api-test start etcd, kube-apiserver and kubectl.

    STORE/k8s/1.37.0-linux-amd64/etcd              starts our etcd
                                /kube-apiserver    starts our kube-apiserver
                                /kubectl           starts the kubectl that is installed

setup-envtest and kube-api-test search such a store for a release. envtest needs only the last folder.

Each program is a shell script that contains the absolute path of this Python interpreter. setup-envtest can therefore
copy it to another folder, and the environment in which it runs does not matter.
"""

import os
import platform
import shlex
import shutil
import sys
from pathlib import Path

from k8sfromscratch import KUBERNETES_VERSION
from k8sfromscratch.component_base.tls import pki

ETCD = "k8sfromscratch.components.etcd"
APISERVER = "k8sfromscratch.components.apiserver"
COMPLETE_APISERVER = "k8sfromscratch.embedded.envtest.complete_apiserver"

_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
"""Go's names of processor architectures, for those that have another one."""
_PROGRAM_MODE = 0o755


def default_store(*, complete: bool) -> Path:
    """Returns the store in the user's data directory. Complete clusters have their own, so that two projects can use
    different ones.
    """
    data = os.environ.get("XDG_DATA_HOME") or Path.home() / ".local" / "share"
    return Path(data) / "kfs" / ("envtest-complete" if complete else "envtest")


def write_binaries(store: Path, *, complete: bool) -> Path:
    """Writes the programs and returns their folder. Writes no `kubectl` if none is installed. Raises OSError.

    If `complete` is true, kube-apiserver also runs the controllers, the scheduler and a simulated node.
    """
    machine = platform.machine()
    release = f"{KUBERNETES_VERSION.removeprefix('v')}-{sys.platform}-{_ARCHITECTURES.get(machine, machine)}"
    folder = store.resolve() / "k8s" / release
    _write(folder / "etcd", _python(ETCD))
    _write(folder / "kube-apiserver", _python(COMPLETE_APISERVER if complete else APISERVER))
    kubectl = _find_kubectl(folder)
    if kubectl is not None:
        _write(folder / "kubectl", shlex.quote(kubectl))
    return folder


def environment(store: Path, folder: Path) -> dict[str, str]:
    """Returns the variables with which all tools use the programs and download no others."""
    return {
        "KUBEBUILDER_ASSETS": str(folder),
        "ENVTEST_USE_ENV": "true",
        "KUBE_API_TEST_DIR": str(store.resolve()),
        "KUBE_API_TEST_OFFLINE_MODE": "true",
    }


def _python(module: str) -> str:
    # -P: test suites run in folders whose Python files must not replace modules.
    return f"{shlex.quote(sys.executable)} -P -m {module}"


def _write(path: Path, command: str) -> None:
    pki.write(path, f'#!/bin/sh\nexec {command} "$@"\n'.encode(), _PROGRAM_MODE)


def _find_kubectl(folder: Path) -> str | None:
    """Returns the path of the installed kubectl. Ignores `folder`, which users may have added to PATH."""
    others = [each for each in os.get_exec_path() if Path(each).resolve() != folder]
    return shutil.which("kubectl", path=os.pathsep.join(others))
