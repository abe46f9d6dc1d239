"""What a user has in a lab. Each part grows with the `size`."""

import random
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch.provisioning.artifacts.oci import ImageConfig, make_layer, write_archive

NAMESPACE = "shop"
DEPLOYMENTS, OBJECTS, LOG_LINES, VOLUME_MB, IMAGE_MB = 3, 100, 2000, 10, 10
"""For the size 1, which has one worker. Each Deployment has one pod and a Service, and each pod logs LOG_LINES."""
_SERVE = f"seq {LOG_LINES}; echo $HOSTNAME >/tmp/index.html; trap exit TERM; httpd -f -p 8080 -h /tmp & wait"
TESTS = """
import pytest

def test_kfs_cluster(kfs_cluster): ...
def test_kfs_namespace(kfs_namespace): ...
def test_call_ingress(kfs_cluster): kfs_cluster.call_ingress("http://shop.test/")
def test_partition(kfs_machines): kfs_machines.partition("worker-1")
def test_pause(kfs_machines): kfs_machines.pause("worker-1")
def test_fill_disk(kfs_machines): kfs_machines.fill_disk("worker-1", free_bytes=4 << 30)
def test_cut_power(kfs_machines): kfs_machines.cut_power("worker-1")
@pytest.mark.kfs_restore
def test_kfs_restore(kfs_cluster): ...
"""


def _build(kind: str, name: str, api: str = "v1", **fields: Any) -> dict[str, Any]:
    return {"apiVersion": api, "kind": kind, "metadata": {"name": name, "namespace": NAMESPACE}, **fields}


def build_deployment(name: str, script: str = _SERVE, claim: str = "") -> dict[str, Any]:
    container = {"name": "main", "image": "busybox", "imagePullPolicy": "Never", "command": ["sh", "-c", script]}
    pod: dict[str, Any] = {"containers": [container]}
    if claim:
        container["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]  # type: ignore[list-item]
        pod["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]
    labels = {"app": name, "part-of": NAMESPACE}
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
    return _build("Deployment", name, "apps/v1", spec=spec)


def write_manifest(file: Path, size: int) -> None:
    objects: list[dict[str, Any]] = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}]
    objects += [_build("ConfigMap", f"text-{n}", data={"text": f"{n} " * 200}) for n in range(OBJECTS * size)]
    for name in (f"web-{n}" for n in range(DEPLOYMENTS * size)):
        service = {"selector": {"app": name}, "ports": [{"port": 8080}]}
        objects += [build_deployment(name), _build("Service", name, spec=service)]
    path = {"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "web-0", "port": {"number": 8080}}}}
    rules = [{"host": "shop.test", "http": {"paths": [path]}}]
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    fill = f"for n in $(seq {VOLUME_MB * size}); do [ -e /data/$n ] || head -c 1m /dev/urandom >/data/$n; done"
    objects += [
        _build("Ingress", "shop", "networking.k8s.io/v1", spec={"rules": rules}),
        _build("PersistentVolumeClaim", "data", spec=claim),
        build_deployment("store", f"{fill}; {_SERVE}", "data"),
    ]
    file.write_text(yaml.safe_dump_all(objects))


def write_image(file: Path, size: int) -> None:
    tree = file.with_suffix("")
    tree.mkdir(exist_ok=True)
    for number in range(IMAGE_MB * size):
        (tree / str(number)).write_bytes(random.Random(number).randbytes(1 << 20))
    layer = make_layer(tree, file.with_suffix(".layer"))
    write_archive(file, "docker.io/library/shop:1", [layer], ImageConfig(cmd=["sh"]))
