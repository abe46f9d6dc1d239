"""Explains why a container does not start, ends again and again, or does not become ready.

The kubelet writes the reason into the container's status, and details such as the output of a probe into events.
"""

from dataclasses import dataclass
from datetime import timedelta

from k8sfromscratch.api.objects import Object, is_deleting
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.times import parse_optional_time
from k8sfromscratch.components.kubelet.pods.decisions.container_status import find_container_status
from k8sfromscratch.core import objects
from k8sfromscratch.tools.explain.types import Explanation, Snapshot, as_sentence, describe_count

RECENT = timedelta(minutes=10)
"""A container that was restarted within this time counts as unstable, although it runs now."""

IMAGE_REASONS = (
    "ErrImagePull",
    "ImagePullBackOff",
    "InvalidImageName",
    "ErrImageNeverPull",
    "ImageInspectError",
    "RegistryUnavailable",
    "SignatureValidationFailed",
)

_STARTING = ("", "ContainerCreating", "PodInitializing")

_EXIT_CODES = {
    126: "its command is not executable",
    127: "its command does not exist in the image",
    134: "the program aborted itself (SIGABRT)",
    137: "it was killed (SIGKILL)",
    139: "the program accessed invalid memory (SIGSEGV)",
    143: "it was asked to end (SIGTERM)",
}


@dataclass(frozen=True, slots=True)
class _Subject:
    """A container and its pod."""

    pod: Object
    container: Object
    snapshot: Snapshot

    @property
    def name(self) -> str:
        kind = "init container" if self.is_init else "container"
        return f"{kind} {self.container['name']}"

    @property
    def is_init(self) -> bool:
        return any(each["name"] == self.container["name"] for each in spec.init_containers(self.pod))

    @property
    def logs(self) -> str:
        """The start of the command that prints the container's log."""
        namespace = objects.namespace(self.pod)
        return f"kubectl logs {objects.name(self.pod)} --namespace={namespace} --container={self.container['name']}"


def explain_containers(pod: Object, snapshot: Snapshot) -> Explanation | None:
    """Returns the problem of the first container that has one, or None. Init containers come first, as they run first."""
    for container in (*spec.init_containers(pod), *spec.regular_containers(pod)):
        status = find_container_status(pod, container["name"])
        explanation = _explain_container(_Subject(pod, container, snapshot), status)
        if explanation is not None:
            return explanation
    return None


def _explain_container(subject: _Subject, status: Object) -> Explanation | None:
    state = status.get("state") or {}
    if "waiting" in state:
        return _explain_waiting(subject, status, state["waiting"])
    if "terminated" in state:
        ended = state["terminated"]
        return _explain_end(subject, status, ended) if ended.get("exitCode") else None
    if "running" not in state:
        return None
    last = (status.get("lastState") or {}).get("terminated")
    finished_at = parse_optional_time((last or {}).get("finishedAt"))
    if last and finished_at is not None and subject.snapshot.now - finished_at < RECENT:
        return _explain_end(subject, status, last)
    return None if status.get("ready") else _explain_unready(subject, status)


def _explain_waiting(subject: _Subject, status: Object, waiting: Object) -> Explanation | None:
    reason, message = waiting.get("reason") or "", as_sentence(waiting.get("message") or "no details")
    if reason in IMAGE_REASONS:
        return _explain_image(subject, reason, message)
    if reason in _STARTING:
        return None
    last = (status.get("lastState") or {}).get("terminated")
    if reason == "CrashLoopBackOff" and last:
        return _explain_end(subject, status, last)
    if reason == "CreateContainerConfigError":
        return _explain_configuration(subject, message)
    if reason == "RunContainerError":
        return _explain_command(subject, (message,))
    cause = f"The {subject.name} cannot start ({reason}): {message}"
    return Explanation(cause, "Correct the command, the image or the security settings of this container.")


def _explain_image(subject: _Subject, reason: str, message: str) -> Explanation:
    image = subject.container.get("image", "")
    details = subject.snapshot.last_message(subject.pod, "Failed") if "rror" not in message else ""
    text = f"{message} {details}".lower()
    if reason == "ErrImageNeverPull":
        why, remedy = (
            "is not on the node, and imagePullPolicy is Never",
            "Load the image on the node, or change the policy.",
        )
    elif reason == "InvalidImageName":
        why, remedy = "is not a valid name", "Correct the name of the image."
    elif any(word in text for word in ("unauthorized", "denied", "no basic auth", "forbidden")):
        why = "cannot be pulled: the registry rejects the credentials, or the image does not exist"
        remedy = "Create a Secret with `kubectl create secret docker-registry`, and name it in imagePullSecrets."
    elif any(word in text for word in ("not found", "manifest unknown", "does not exist")):
        why, remedy = "does not exist in its registry", "Correct the name or the tag of the image."
    elif any(word in text for word in ("no such host", "timeout", "refused", "unreachable", "i/o", "dial tcp")):
        why, remedy = (
            "cannot be pulled: the node does not reach the registry",
            "Check the registry's name and the network.",
        )
    else:
        why, remedy = f"cannot be pulled ({reason})", "Check the name of the image, and pull it by hand on the node."
    shown = tuple(as_sentence(line) for line in (message, details) if line)
    return Explanation(f"The image {image} of the {subject.name} {why}.", remedy, shown)


def _explain_configuration(subject: _Subject, message: str) -> Explanation:
    """The messages name the object: `configmap "x" not found`, `couldn't find key k in Secret default/x`."""
    if "not found" in message:
        remedy = "Create this object, or correct its name in the container's env or envFrom."
    elif "find key" in message:
        remedy = "Add the key to this object, or correct the key in the container's env."
    elif "runAsNonRoot" in message:
        remedy = "Set securityContext.runAsUser to a user other than 0, or remove runAsNonRoot."
    else:
        remedy = "Correct the settings of this container."
    return Explanation(f"The {subject.name} cannot be configured: {message}", remedy)


def _explain_end(subject: _Subject, status: Object, ended: Object) -> Explanation:
    """Explains the last end of a container."""
    restarts = int(status.get("restartCount") or 0)
    code = ended.get("exitCode")
    again = f" and was restarted {'once' if restarts == 1 else f'{restarts} times'}" if restarts else ""
    messages = (as_sentence(ended["message"]),) if ended.get("message") else ()
    if ended.get("reason") == "OOMKilled":
        limit = ((subject.container.get("resources") or {}).get("limits") or {}).get("memory")
        above = f"its memory limit of {limit}" if limit else "the memory of its node or pod"
        remedy = "Raise resources.limits.memory, or reduce the memory that the program needs."
        return Explanation(f"The {subject.name} needed more than {above}{again} (OOMKilled).", remedy, messages)
    killed = subject.snapshot.last_message(subject.pod, "Killing")
    for probe in ("liveness", "startup"):
        if f"failed {probe} probe" in killed and subject.container["name"] in killed:
            return _explain_probe(subject, probe, f"so the kubelet restarts it ({describe_count(restarts, 'restart')})")
        # If the container does not start again, the event Killing does not name the probe.
        is_stopped = killed == f"Stopping container {subject.container['name']}" and not is_deleting(subject.pod)
        if is_stopped and subject.snapshot.last_message(subject.pod, "Unhealthy").lower().startswith(
            f"{probe} probe failed"
        ):
            return _explain_probe(subject, probe, "so the kubelet has stopped it")
    if ended.get("reason") in ("StartError", "ContainerCannotRun"):
        return _explain_command(subject, messages)
    if code == 0:
        cause = f"The {subject.name} ended successfully{again}, although it should run permanently."
        return Explanation(cause, "Use a Job, or start a program that does not end.", messages)
    meaning = f": {_EXIT_CODES[code]}" if code in _EXIT_CODES else ""
    option = " --previous" if "terminated" not in (status.get("state") or {}) else ""
    return Explanation(
        f"The {subject.name} ended with exit code {code}{again}{meaning}.",
        f"Read its last output: `{subject.logs}{option}`.",
        messages,
    )


def _explain_command(subject: _Subject, messages: tuple[str, ...]) -> Explanation:
    remedy = "Correct the command: the image must contain this program."
    return Explanation(f"The {subject.name} cannot start its command.", remedy, messages)


def _explain_unready(subject: _Subject, status: Object) -> Explanation | None:
    """Explains a container that runs but is not ready."""
    if status.get("started") is False and subject.container.get("startupProbe"):
        return _explain_probe(subject, "startup", "so it does not count as started")
    if subject.container.get("readinessProbe"):
        return _explain_probe(subject, "readiness", "so the pod receives no connections of Services")
    if subject.is_init and not spec.is_sidecar(subject.container):
        return Explanation(
            f"The {subject.name} still runs, and the other containers start after its end.",
            f"Read its output: `{subject.logs}`.",
        )
    return Explanation(f"The {subject.name} runs, but is not ready yet.", "Wait for some seconds.")


def _explain_probe(subject: _Subject, probe: str, effect: str) -> Explanation:
    details = tuple(
        as_sentence(str(event.get("message") or ""))
        for event in subject.snapshot.events(subject.pod, "Unhealthy")
        if str(event.get("message") or "").lower().startswith(probe)
    )[:1]
    handler = subject.container.get(f"{probe}Probe") or {}
    remedy = f"Check {_describe_handler(handler)}, or correct {probe}Probe."
    return Explanation(f"The {probe} probe of the {subject.name} fails, {effect}.", remedy, details)


def _describe_handler(probe: Object) -> str:
    """Returns what a probe calls, for example `the path /healthz on port 8080`."""
    if http := probe.get("httpGet"):
        return f"the path {http.get('path') or '/'} on port {http.get('port')}"
    if socket := probe.get("tcpSocket"):
        return f"that the program listens on port {socket.get('port')}"
    if grpc := probe.get("grpc"):
        return f"the gRPC health service on port {grpc.get('port')}"
    return f"the command `{' '.join((probe.get('exec') or {}).get('command') or ())}`"
