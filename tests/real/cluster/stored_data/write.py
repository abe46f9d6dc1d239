"""Writes the stored data of a release for `test_earlier_releases`. It needs kubectl and etcdctl.

    python -m tests.real.cluster.stored_data.write CHECKOUT

CHECKOUT has the release, after `make venv`. Add an archive if a release changes a format on disk.
"""

import json
import os
import signal
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from tests.support.programs.etcd_process import EtcdProcess
from tests.support.programs.kfs_process import kfs_up

DATA = Path(__file__).parent / "data"
SHELVES = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "shelves.example.org"},
    "spec": {
        "group": "example.org",
        "scope": "Namespaced",
        "names": {"plural": "shelves", "kind": "Shelf"},
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
            }
        ],
    },
}
SHELF = {"apiVersion": "example.org/v1", "kind": "Shelf", "metadata": {"name": "first"}, "spec": {"size": 3}}
SETTINGS = {
    "apiVersion": "v1",
    "kind": "ConfigMap",
    "metadata": {"name": "settings", "finalizers": ["example.org/keep"]},
}


def write_cluster(folder: Path) -> None:
    with kfs_up(folder, "--data-dir", str(folder / "embedded")) as up:
        shop = ("kubectl", "--namespace=shop")
        up.run("kubectl", "create", "namespace", "shop")
        up.run(*shop, "create", "deployment", "web", "--image=nginx", "--replicas=2")
        up.run(*shop, "create", "secret", "generic", "password", "--from-literal=password=example")
        up.run(*shop, "create", "--filename=-", stdin=json.dumps(SHELVES))
        up.run(*shop, "wait", "crd/shelves.example.org", "--for=condition=Established")
        up.run(*shop, "create", "--filename=-", stdin=json.dumps(SHELF))
        up.run(*shop, "create", "--filename=-", stdin=json.dumps(SETTINGS))
        up.run(*shop, "delete", "configmap", "settings", "--wait=false")
        up.run(*shop, "rollout", "status", "deployment/web")


def write_member(folder: Path) -> None:
    with EtcdProcess(folder / "etcd-member", name="m1", stopped_by=signal.SIGKILL) as etcd:
        for command in ("put a one", "put b gone", "put a two", "del b", "compaction 4"):
            etcd.ctl(*command.split())
        for number in range(5):
            etcd.ctl("put", f"dir/{number}", "value")
        lease = etcd.ctl("lease", "grant", "3600").split()[1]
        etcd.ctl("put", "leased", "value", f"--lease={lease}")
        etcd.ctl("user", "add", "root:example")
        etcd.ctl("role", "add", "reader")
        etcd.ctl("role", "grant-permission", "reader", "read", "dir/", "--prefix")


def main(checkout: str) -> None:
    os.chdir(checkout)  # `python -m` imports the package from the working directory
    show_version = [sys.executable, "-c", "import k8sfromscratch; print(k8sfromscratch.__version__)"]
    version = subprocess.check_output(show_version, text=True).strip()
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        write_cluster(folder)
        write_member(folder)
        with tarfile.open(DATA / f"release-{version}.tar.xz", "w:xz") as archive:
            for part in ("embedded/etcd", "etcd-member"):  # the other files are private keys
                archive.add(folder / part, part)


if __name__ == "__main__":
    main(sys.argv[1])
