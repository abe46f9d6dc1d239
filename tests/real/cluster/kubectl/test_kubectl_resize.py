"""`kubectl patch --subresource=resize` on simulated nodes, which have 32 processors each."""

import json

from tests.support.programs.kubectl import Kubectl

NODE = "node-1"


def create(live, name, cpu, **spec):
    container = {"name": "c", "image": "i", "resources": {"requests": {"cpu": cpu}}}
    body = {"nodeName": NODE, "containers": [container], **spec}
    live.ask(f"/api/v1/namespaces/{live.namespace}/pods", {"metadata": {"name": name}, "spec": body})


def patch(cpu):
    return json.dumps({"spec": {"containers": [{"name": "c", "resources": {"requests": {"cpu": cpu}}}]}})


def resize(live, name, cpu):
    return live("patch", "pod", name, "--subresource=resize", "--patch", patch(cpu))


ALLOCATED = "jsonpath={.status.containerStatuses[0].allocatedResources.cpu}"


def test_a_pod_is_resized_without_a_restart(live_release: Kubectl) -> None:
    live = live_release
    create(live, "web", "1")
    live("wait", "pod/web", "--for=condition=Ready", "--timeout=30s")
    assert "web patched" in resize(live, "web", "2")
    live("wait", "pod/web", f"--for={ALLOCATED}=2", "--timeout=30s")
    status = live.object("pod", "web")["status"]
    assert status["containerStatuses"][0]["resources"] == {"requests": {"cpu": "2"}}
    assert status["containerStatuses"][0]["restartCount"] == 0
    assert "pod updates may not change fields" in live.fails("patch", "pod", "web", "--patch", patch("3"))
    allocatable = "node didn't have enough allocatable resources: cpu, requested: 33000, allocatable: 32000"
    assert allocatable in live.fails("patch", "pod", "web", "--subresource=resize", "--patch", patch("33"))


def test_resizes_wait_for_room_and_make_room_for_new_pods(live: Kubectl) -> None:
    create(live, "web", "4")
    create(live, "other", "20")
    live("wait", "pod/web", "pod/other", "--for=condition=Ready", "--timeout=30s")
    resize(live, "web", "20")
    live("wait", "pod/web", "--for=condition=PodResizePending", "--timeout=30s")
    assert live("get", "pod", "web", f"--output={ALLOCATED}") == "4"
    live("delete", "pod", "other", "--now")
    live("wait", "pod/web", f"--for={ALLOCATED}=20", "--timeout=30s")
    assert "PodResizePending" not in live("describe", "pod", "web")

    create(live, "late", "20", nodeName="", nodeSelector={"kubernetes.io/hostname": NODE})
    live("wait", "pod/late", "--for=jsonpath={.status.conditions[0].reason}=Unschedulable", "--timeout=30s")
    resize(live, "web", "1")
    live("wait", "pod/late", "--for=condition=Ready", "--timeout=30s")
