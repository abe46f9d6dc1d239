"""`kfs why` names the cause of problems that only a kubelet reports, with real containers."""

from collections.abc import Callable

import pytest

from k8sfromscratch.cli.main import main
from tests.support.cluster.kubectl.containers_fixtures import FOREVER, Containers

Why = Callable[[str], list[str]]

WAITING = "{.status.containerStatuses[0].state.waiting.reason}"
RESTARTS = "{.status.containerStatuses[0].restartCount}"


def probe(kind: str) -> dict[str, object]:
    """Returns the container field of a probe that always fails."""
    timing = {"periodSeconds": 1, "timeoutSeconds": 60, "failureThreshold": 1}
    return {f"{kind}Probe": {"exec": {"command": ["cat", "/ready"]}, **timing}}


def variable(kind: str, name: str) -> dict[str, object]:
    source = {kind: {"name": name, "key": "color"}}
    return {"env": [{"name": "COLOR", "valueFrom": source}]}


@pytest.fixture
def why(newest: Containers, capsys: pytest.CaptureFixture[str]) -> Why:
    kubectl = newest.kubectl

    def ask(target: str) -> list[str]:
        assert main(["why", target, f"--namespace={kubectl.namespace}", f"--kubeconfig={kubectl.kubeconfig}"]) == 0
        return capsys.readouterr().out.splitlines()

    return ask


@pytest.mark.parametrize(
    ("name", "command", "container", "path", "state", "cause", "remedy"),
    [
        (
            "no-config-map",
            FOREVER,
            variable("configMapKeyRef", "colors"),
            WAITING,
            "CreateContainerConfigError",
            'The container app cannot be configured: configmap "colors" not found.',
            "Create this object",
        ),
        (
            "no-secret",
            FOREVER,
            variable("secretKeyRef", "colors"),
            WAITING,
            "CreateContainerConfigError",
            'The container app cannot be configured: secret "colors" not found.',
            "Create this object",
        ),
        (
            "no-key",
            FOREVER,
            variable("configMapKeyRef", "sizes"),
            WAITING,
            "CreateContainerConfigError",
            "The container app cannot be configured: couldn't find key color in ConfigMap",
            "Add the key to this object",
        ),
        (
            "image-name",
            FOREVER,
            {"image": "registry.invalid/Web"},
            WAITING,
            "InvalidImageName",
            "The image registry.invalid/Web of the container app is not a valid name.",
            "Correct the name of the image.",
        ),
        (
            "registry",
            FOREVER,
            {"image": "registry.invalid/web:1"},
            WAITING,
            "ImagePullBackOff",
            "The image registry.invalid/web:1 of the container app cannot be pulled: the node does not reach the registry.",
            "Check the registry's name and the network.",
        ),
        (
            "crash",
            "exit 7",
            {},
            RESTARTS,
            "1",
            "The container app ended with exit code 7 and was restarted once.",
            "Read its last output: `kubectl logs crash",
        ),
        (
            "no-program",
            FOREVER,
            {"command": ["/bin/absent"]},
            RESTARTS,
            "1",
            "The container app cannot start its command.",
            "Correct the command",
        ),
    ],
)
def test_containers_that_do_not_start_or_stay_alive(
    newest: Containers,
    why: Why,
    name: str,
    command: str,
    container: dict[str, object],
    path: str,
    state: str,
    cause: str,
    remedy: str,
) -> None:
    kubectl = newest.kubectl
    if name == "no-key":
        kubectl("create", "configmap", "sizes", "--from-literal=width=1")
    newest.pod(name, command, ready=False, app=container)
    kubectl("wait", f"pod/{name}", f"--for=jsonpath={path}={state}", "--timeout=90s")
    lines = why(f"pod/{name}")
    assert lines[0].startswith(cause), lines
    assert lines[1].startswith(f"Remedy: {remedy}"), lines


def test_a_volume_without_its_config_map(newest: Containers, why: Why) -> None:
    volume = {"name": "settings", "configMap": {"name": "settings"}}
    mount = {"volumeMounts": [{"name": "settings", "mountPath": "/etc/settings"}]}
    with newest.kubectl.start("get", "events", "--watch", "-o", "jsonpath={.reason}{'\\n'}") as events:
        newest.pod("mount", FOREVER, ready=False, app=mount, volumes=[volume])
        events.until("FailedMount")
    lines = why("pod/mount")
    assert lines[:2] == [
        "Pod mount cannot start: the ConfigMap settings does not exist.",
        "Remedy: Create the ConfigMap settings.",
    ]


@pytest.mark.parametrize(
    ("kind", "cause"),
    [
        (
            "readiness",
            "The readiness probe of the container app fails, so the pod receives no connections of Services.",
        ),
        ("startup", "The startup probe of the container app fails, so"),
        ("liveness", "The liveness probe of the container app fails, so the kubelet restarts it"),
    ],
)
def test_probes_that_fail(newest: Containers, why: Why, kind: str, cause: str) -> None:
    with newest.kubectl.start("get", "events", "--watch", "-o", "jsonpath={.message}{'\\n'}") as events:
        newest.pod(kind, FOREVER, ready=False, app=probe(kind))
        events.until("Readiness probe failed" if kind == "readiness" else f"failed {kind} probe")
    if kind != "readiness":
        newest.kubectl("wait", f"pod/{kind}", f"--for=jsonpath={RESTARTS}=1", "--timeout=90s")
    lines = why(f"pod/{kind}")
    assert lines[0].startswith(cause), lines
    assert lines[1] == f"Remedy: Check the command `cat /ready`, or correct {kind}Probe."
    assert "can't open '/ready'" in lines[-1], lines
