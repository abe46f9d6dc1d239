"""Converts the query of a pod's subresource to the URL of the kubelet, and validates it.

    GET …/pods/web/log?container=app&follow=true          ─►  /containerLogs/NAMESPACE/web/app?follow=true
    POST …/pods/web/exec?command=ls&stdout=true           ─►  /exec/NAMESPACE/web/app?command=ls&output=1
    POST …/pods/web/portforward                           ─►  /portForward/NAMESPACE/web

The error messages are upstream's (pkg/registry/core/pod/strategy.go), because users search for them.
"""

from collections.abc import Mapping
from urllib.parse import quote, urlencode

from k8sfromscratch.api.errors import BadRequest, Cause, invalid
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods.spec import CONTAINER_FIELDS
from k8sfromscratch.api.quantity import read_int64
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.core.protocols.streams.remotecommand import RequestedStreams

_LOG_FLAGS = ("follow", "previous", "timestamps")
_LOG_NUMBERS: Mapping[str, int] = {"tailLines": 0, "limitBytes": 1, "sinceSeconds": 1}
"""The minimum values."""


def find_host(pod: Object) -> str:
    """Returns the name of the pod's node. Raises BadRequest."""
    node = pod["spec"].get("nodeName")
    if not node:
        raise BadRequest(f"pod {pod['metadata']['name']} does not have a host assigned")
    return str(node)


def find_container(pod: Object, requested: str) -> str:
    """Returns the requested container, or the only one of the pod. Raises BadRequest."""
    name, spec = pod["metadata"]["name"], pod["spec"]
    names = [container["name"] for kind in CONTAINER_FIELDS for container in spec.get(kind) or ()]
    if requested:
        if requested not in names:
            raise BadRequest(f"container {requested} is not valid for pod {name}")
        return requested
    if len(spec.get("containers") or ()) != 1:
        raise BadRequest(f"a container name must be specified for pod {name}, choose one of: [{' '.join(names)}]")
    return str(spec["containers"][0]["name"])


def parse_streams(request: Request) -> RequestedStreams:
    """Returns the requested streams. Raises BadRequest."""
    streams = RequestedStreams(*(is_true(request, name) for name in ("stdin", "stdout", "stderr", "tty")))
    if not (streams.stdin or streams.stdout or streams.stderr):
        raise BadRequest("you must specify at least 1 of stdin, stdout, stderr")
    if streams.tty and streams.stderr:
        # A terminal has only one output. Upstream ignores stderr in the same way.
        return RequestedStreams(streams.stdin, streams.stdout, False, True)
    return streams


def build_command_target(
    subresource: str, pod: Object, container: str, wanted: RequestedStreams, command: list[str]
) -> str:
    """Returns the URL for exec or attach. Raises BadRequest."""
    if subresource == "exec" and not command:
        raise BadRequest("you must specify at least one command for the container")
    query = [("command", word) for word in command]
    query += [
        (name, "1")
        for name, on in (
            ("input", wanted.stdin),
            ("output", wanted.stdout),
            ("error", wanted.stderr),
            ("tty", wanted.tty),
        )
        if on
    ]
    return f"/{subresource}/{_build_pod_path(pod)}/{quote(container)}?{urlencode(query)}"


def build_port_forward_target(pod: Object, ports: list[str]) -> str:
    """Returns the URL for port-forward. Only old WebSocket clients send `ports`."""
    return f"/portForward/{_build_pod_path(pod)}" + (
        f"?{urlencode([('port', port) for port in ports])}" if ports else ""
    )


def build_log_target(pod: Object, container: str, request: Request) -> str:
    """Returns the URL for a log. Raises BadRequest, Invalid."""
    query = [(name, "true") for name in _LOG_FLAGS if is_true(request, name)]
    causes = []
    for name, minimum in _LOG_NUMBERS.items():
        text = request.arg(name)
        if not text:
            continue
        if (number := read_int64(text)) is None:
            raise BadRequest(f'{name}: "{text}" is not a number')
        if number < minimum:
            problem = "must be greater than or equal to 0" if minimum == 0 else "must be greater than 0"
            causes.append(Cause("FieldValueInvalid", f"Invalid value: {text}: {problem}", name))
        query.append((name, str(number)))
    if request.arg("sinceTime"):
        if request.arg("sinceSeconds"):
            causes.append(
                Cause(
                    "FieldValueForbidden",
                    "Forbidden: at most one of `sinceTime` or `sinceSeconds` may be specified",
                    "",
                )
            )
        query.append(("sinceTime", request.arg("sinceTime")))
    stream = request.arg("stream")
    if stream and stream != "All":
        if stream not in ("Stdout", "Stderr"):
            message = f'Unsupported value: "{stream}": supported values: "All", "Stderr", "Stdout"'
            causes.append(Cause("FieldValueNotSupported", message, "stream"))
        query.append(("stream", stream))
    if causes:
        raise invalid("PodLogOptions", pod["metadata"]["name"], "", causes)
    return f"/containerLogs/{_build_pod_path(pod)}/{quote(container)}" + (f"?{urlencode(query)}" if query else "")


def _build_pod_path(pod: Object) -> str:
    return f"{quote(pod['metadata']['namespace'])}/{quote(pod['metadata']['name'])}"


def is_true(request: Request, name: str) -> bool:
    return request.arg(name) in ("true", "1", "True")
