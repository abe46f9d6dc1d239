"""Tests `debug` with real containers and each release, because their profiles and streams differ."""

import os
from pathlib import Path

from k8sfromscratch.api.registry import CONFIG_MAPS

FOREVER = "trap 'exit 0' TERM; sleep 1000 & wait"
IMAGE = ("--image=busybox", "--image-pull-policy=IfNotPresent")


def test_debug_starts_a_shell_that_sees_the_processes_of_its_target(containers):
    kubectl = containers.kubectl
    containers.pod("web", "echo from app > /tmp/me; exec sleep 1234", FOREVER)
    debug = ("debug", "web", "-i", *IMAGE, "--container=dbg", "--target=app", "--profile=general")
    with kubectl.start(*debug) as shell:
        shell.send("tr '\\0' ' ' < /proc/1/cmdline; cat /proc/1/root/tmp/me\n")
        assert shell.until("from app").endswith("sleep 1234 from app\n")
        (status,) = kubectl.object("pod", "web")["status"]["ephemeralContainerStatuses"]
        assert (status["name"], list(status["state"])) == ("dbg", ["running"])
        shell.send("exit 3\n")
        shell.ends()
    kubectl(
        "wait", "pod/web", "--for=jsonpath={.status.ephemeralContainerStatuses[0].state.terminated}", "--timeout=60s"
    )
    pod = kubectl.object("pod", "web")
    (status,) = pod["status"]["ephemeralContainerStatuses"]
    assert (pod["status"]["phase"], status["state"]["terminated"]["exitCode"]) == ("Running", 3)
    assert "sleep 1234 from app\n" in kubectl("logs", "web", "-c", "dbg")


def test_debug_of_a_node_reaches_its_files_and_processes(containers, tmp_path):
    kubectl = containers.kubectl
    # The pod mounts a token and the authority of the apiserver. There is no controller that provides the latter.
    authority = {"metadata": {"name": "kube-root-ca.crt"}, "data": {"ca.crt": ""}}
    kubectl.ask(CONFIG_MAPS.path(kubectl.namespace), authority)
    (tmp_path / "here").write_text("a file of the node\n")
    with kubectl.start("debug", "node/machine", "-i", *IMAGE, "--profile=sysadmin") as shell:
        shell.send(f"cat /host{tmp_path}/here /proc/{os.getpid()}/comm\n")
        shell.until("a file of the node")
        assert shell.line() == Path("/proc/self/comm").read_text()
        (pod,) = kubectl.json("get", "pods")["items"]
        assert pod["status"]["podIP"] == pod["status"]["hostIP"]
