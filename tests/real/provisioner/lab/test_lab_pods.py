"""Features of pods that need the machines of the lab."""

import json
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from shlex import quote

from k8sfromscratch.provisioning.artifacts.oci import ImageConfig, make_layer, write_archive
from tests.support.greeting_server import GREETING, greeting_server
from tests.support.provisioner.lab.fixtures import Lab, Namespace
from tests.support.provisioner.lab.workloads import IMAGE, idle

DEBUG = (f"--image={IMAGE}", "--image-pull-policy=IfNotPresent", "--attach=false")


def test_debug_sees_the_processes_of_a_pod_and_the_files_of_a_node(lab: Lab, namespace: Namespace) -> None:
    node = lab.workers[0]
    namespace.apply(idle("debugged", node=node))
    namespace.kubectl("wait", "pod/debugged", "--for=condition=Ready", "--timeout=60s", timeout_s=70)
    options = (*DEBUG, "--container=dbg", "--target=shell", "--profile=general")
    namespace.kubectl("debug", "debugged", *options, "--", "cat", "/proc/1/cmdline")
    ended = "--for=jsonpath={.status.ephemeralContainerStatuses[0].state.terminated.reason}=Completed"
    namespace.kubectl("wait", "pod/debugged", ended, "--timeout=60s", timeout_s=70)
    assert namespace.kubectl("logs", "debugged", "--container=dbg") == "sleep\x0086400\x00"

    namespace.kubectl("debug", f"node/{node}", *DEBUG, "--profile=sysadmin", "--", "cat", "/host/etc/hostname")
    names = [pod["metadata"]["name"] for pod in namespace.get("pods")["items"]]
    (name,) = (name for name in names if name.startswith(f"node-debugger-{node}-"))
    namespace.kubectl("wait", f"pod/{name}", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=60s", timeout_s=70)
    assert namespace.kubectl("logs", name).strip() == lab.ssh(node, "cat /etc/hostname").strip()


def test_privileged_pods_get_fuse_and_loop_devices(lab: Lab, namespace: Namespace) -> None:
    lab.ssh(lab.workers[0], "[ -e /dev/loop0 ] || modprobe loop")  # only a virtual machine can load it
    pod = idle("devices", node=lab.workers[0])
    pod["spec"]["containers"][0]["securityContext"] = {"privileged": True}
    namespace.apply(pod)
    namespace.kubectl("wait", "pod/devices", "--for=condition=Ready", "--timeout=60s", timeout_s=70)
    script = "</dev/fuse && truncate -s 4M /disk && mke2fs -F /disk >/dev/null && mount -o loop /disk /var && ls /var && umount /var"
    assert namespace.kubectl("exec", "devices", "--", "sh", "-c", script) == "lost+found\n"


def test_a_pod_sets_a_sysctl_only_for_itself(lab: Lab, namespace: Namespace) -> None:
    file, node = "/proc/sys/kernel/shm_rmid_forced", lab.workers[0]
    pod = idle("tuned", node=node)
    pod["spec"]["securityContext"] = {"sysctls": [{"name": "kernel.shm_rmid_forced", "value": "1"}]}
    namespace.apply(pod)
    namespace.kubectl("wait", "pod/tuned", "--for=condition=Ready", "--timeout=60s", timeout_s=70)
    assert namespace.kubectl("exec", "tuned", "--", "cat", file) == "1\n"
    assert lab.ssh(node, f"cat {file}").strip() == "0"
    lab.ssh(node, f"! systemd-detect-virt --quiet --container || [ ! -w {file} ]")


def test_pods_have_a_name_for_this_host(lab: Lab, namespace: Namespace) -> None:
    namespace.apply(idle("caller"))
    namespace.kubectl("wait", "pod/caller", "--for=condition=Ready", "--timeout=60s", timeout_s=70)
    with greeting_server() as port:
        assert namespace.kubectl("exec", "caller", "--", "wget", "-qO-", f"http://host.kfs.internal:{port}") == GREETING


def test_a_static_pod_appears_in_the_api_until_its_manifest_is_deleted(lab: Lab, namespace: Namespace) -> None:
    node, folder = lab.workers[0], "/etc/kubernetes/manifests"
    pod = idle("static")
    pod["metadata"]["namespace"] = namespace.name
    lab.ssh(node, f"mkdir -p {folder}; echo {quote(json.dumps(pod))} > {folder}/static.json")
    try:
        name = f"pod/static-{node}"
        wait = ("wait", name, "--timeout=60s")
        namespace.kubectl(*wait, "--for=create", timeout_s=70)
        namespace.kubectl(*wait, "--for=condition=Ready", timeout_s=70)
        assert namespace.kubectl("exec", name, "--", "hostname").strip() == f"static-{node}"
    finally:
        lab.ssh(node, f"rm {folder}/static.json")
    namespace.kubectl(*wait, "--for=delete", timeout_s=70)


def test_pods_run_and_mount_an_image_of_this_host(
    lab: Lab, namespace: Namespace, tmp_path: Path, needs: Callable[..., None]
) -> None:
    needs("busybox")
    (tmp_path / "tree").mkdir()
    shutil.copy(str(shutil.which("busybox")), tmp_path / "tree/busybox")
    layer, name = make_layer(tmp_path / "tree", tmp_path / "layer.tar.gz"), f"docker.io/library/{namespace.name}:1"
    write_archive(tmp_path / "app.tar", name, [layer], ImageConfig(entrypoint=["/busybox", "echo", "loaded"]))
    # A cluster of `kfs up --runtime native` on this host would also receive the image.
    root = f"--root={tmp_path}"
    load = [sys.executable, "-m", "k8sfromscratch.cli", "image", root, "load", "-"]
    with (tmp_path / "app.tar").open("rb") as archive:  # the first calls of ssh must not consume it
        printed = subprocess.run(load, stdin=archive, check=True, capture_output=True, text=True).stdout
    assert printed.count("received 1 layer") == len(lab.masters + lab.workers)
    namespace.kubectl("run", "loaded", f"--image={namespace.name}:1", "--restart=Never", "--image-pull-policy=Never")
    namespace.kubectl("wait", "pod/loaded", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=60s", timeout_s=70)
    assert namespace.kubectl("logs", "loaded") == "loaded\n"

    reader = idle("reader")
    reader["spec"]["volumes"] = [{"name": "v", "image": {"reference": f"{namespace.name}:1", "pullPolicy": "Never"}}]
    reader["spec"]["containers"][0]["volumeMounts"] = [{"name": "v", "mountPath": "/mounted"}]
    namespace.apply(reader)
    namespace.kubectl("wait", "pod/reader", "--for=condition=Ready", "--timeout=60s", timeout_s=70)
    assert namespace.kubectl("exec", "reader", "--", "/mounted/busybox", "echo", "mounted") == "mounted\n"
