"""Installs the example of a CSI driver on the lab's machines.

The lab has no registry. The containers therefore run the Python environment and the programs of their machine.
"""

import base64
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import yaml

from tests.support.programs import clients
from tests.support.provisioner.lab.fixtures import Lab
from tests.support.provisioner.lab.workloads import IMAGE

EXAMPLE = Path(__file__).resolve().parents[4] / "examples" / "csi_driver"
DRIVER = "files.example.com"
CODE, STORAGE = "/opt/csi-example", f"/var/lib/{DRIVER}"
SHARED_STORAGE = f"/mnt/shared/{DRIVER}"
RUN = "exec env PATH=/usr/sbin:/usr/bin:/sbin:/bin chroot /host /opt/k8sfromscratch/bin/python"


def use_machine(container: dict[str, Any], volumes: dict[str, str]) -> None:
    """Changes a container so that it runs with the files of its machine. These include the service account's token.

    `volumes` contains the path on the machine for each volume.
    """
    program = [f"{CODE}/driver.py"] if container["name"] == "driver" else container["command"][1:]
    arguments = [*program, *container["args"]]
    if container["name"] == "sidecar":
        arguments.append("--plugin-registration-path=/registration")
    for mount in container["volumeMounts"]:
        inside = mount["mountPath"]
        arguments = [argument.replace(f"={inside}", f"={volumes[mount['name']]}", 1) for argument in arguments]
    directories = " ".join(f"/host{path}" for path in volumes.values())
    prepare = f"mkdir -p {directories} /host/run/secrets"
    if container["name"] == "sidecar":
        prepare += " && cp -rL /var/run/secrets/kubernetes.io /host/run/secrets/"
    container["image"], container["imagePullPolicy"] = IMAGE, "IfNotPresent"
    container["command"] = ["sh", "-c", f'{prepare} && {RUN} "$@"', "sh"]
    container["args"] = arguments
    container["securityContext"] = {"privileged": True}
    container["volumeMounts"] = [{"name": "host", "mountPath": "/host", "mountPropagation": "Bidirectional"}]


def build_manifests(*, is_shared: bool) -> list[dict[str, Any]]:
    """Returns those of the example. Volumes are directories, because the machines have no mkfs.ext4.

    With `is_shared`, all machines reach all volumes.
    """
    text = (EXAMPLE / "deploy.yaml").read_text()
    if is_shared:
        command = [clients.ensure(), "kustomize", EXAMPLE]
        text = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    manifests = list(yaml.safe_load_all(text))
    for manifest in manifests:
        if manifest["kind"] == "StorageClass":
            manifest["parameters"] = {"kind": "directory"}
        if manifest["kind"] == "DaemonSet":
            spec = manifest["spec"]["template"]["spec"]
            paths = {volume["name"]: volume["hostPath"]["path"] for volume in spec["volumes"]}
            spec["volumes"] = [{"name": "host", "hostPath": {"path": "/"}}]
            for container in spec["containers"]:
                use_machine(container, paths)
    return [*yaml.safe_load_all((EXAMPLE / "snapshots.yaml").read_text()), *manifests]


@contextmanager
def installed_driver(lab: Lab, *, is_shared: bool = False) -> Iterator[None]:
    """Installs the driver on all machines, and removes it with its volumes at the end."""
    manifests = yaml.safe_dump_all(build_manifests(is_shared=is_shared))
    names = [machine.name for machine in lab.spec.machines]
    for name in names:
        for path in EXAMPLE.glob("*.py"):
            content = base64.b64encode(path.read_bytes()).decode()
            lab.ssh(name, f"mkdir -p {CODE} && echo {content} | base64 --decode >{CODE}/{path.name}")
    lab.kubectl("apply", "-f", "-", stdin=manifests)
    try:
        lab.kubectl("-n", "kube-system", "rollout", "status", "ds/csi-files", "--timeout=120s", timeout_s=130)
        wait_for_registration(lab)
        yield
    finally:
        lab.kubectl("delete", "-f", "-", "--timeout=120s", stdin=manifests, timeout_s=130)
        pods = ("pods", "-l", "app=csi-files", "--for=delete", "--timeout=60s")
        lab.kubectl("-n", "kube-system", "wait", *pods, timeout_s=70)
        for name in names:
            lab.ssh(name, f"rm -rf {CODE} {STORAGE} {SHARED_STORAGE} /run/secrets/kubernetes.io")


def wait_for_registration(lab: Lab) -> None:
    def is_registered(name: str) -> bool:
        # kubectl's filters fail while the list is null.
        return any(driver["name"] == DRIVER for driver in lab.get("csinode", name)["spec"]["drivers"] or ())

    lab.wait_until(lambda: all(map(is_registered, lab.workers)), "the registration of the driver", 120)
