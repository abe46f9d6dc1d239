"""Converts the state of Docker's containers and images to fields of CRI's messages.

A container that did not start remains in Docker's state `created`, with an error. CRI reports it as exited.
"""

import json
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime
from typing import Any

from k8sfromscratch.components.cri_dockerd.docker_config import (
    ANNOTATION_PREFIX,
    LOG_PATH_LABEL,
    METADATA_LABEL,
    MOUNTS_LABEL,
    SANDBOX_ID_LABEL,
    TYPE_LABEL,
)
from k8sfromscratch.core.images.names import parse_image_name
from k8sfromscratch.node_interfaces.cri import cri_messages as cri
from k8sfromscratch.node_interfaces.cri.requests import describe_image_user

START_ERROR, START_ERROR_CODE = "StartError", 128
"""The reason and the exit code with which containerd reports a container that did not start."""

Fields = dict[str, Any]

_STATES = {
    "created": cri.CONTAINER_CREATED,
    **dict.fromkeys(("exited", "dead", "removing"), cri.CONTAINER_EXITED),
}
"""Docker's other states have a process: running, paused and restarting."""
_OWN_LABELS = (TYPE_LABEL, METADATA_LABEL, MOUNTS_LABEL, SANDBOX_ID_LABEL, LOG_PATH_LABEL)


def convert_state(state: str) -> int:
    return _STATES.get(state, cri.CONTAINER_RUNNING)


def describe(labels: Mapping[str, str]) -> Fields:
    """Returns the fields that sandboxes and containers share: metadata, labels and annotations."""
    return {
        "metadata": json.loads(labels[METADATA_LABEL]),
        "labels": {
            name: value
            for name, value in labels.items()
            if name not in _OWN_LABELS and not name.startswith(ANNOTATION_PREFIX)
        },
        "annotations": {
            name.removeprefix(ANNOTATION_PREFIX): value
            for name, value in labels.items()
            if name.startswith(ANNOTATION_PREFIX)
        },
    }


def convert_status(container: Fields, image: Fields | None) -> Fields:
    """Returns the fields of a ContainerStatus. `image` is None if the image was removed."""
    state, labels = container["State"], container["Config"]["Labels"]
    created_ns = parse_time(container["Created"])
    tags = convert_image(image)["repo_tags"] if image else []
    digests = convert_image(image)["repo_digests"] if image else []
    fields: Fields = {
        **describe(labels),
        "id": container["Id"],
        "state": convert_state(state["Status"]),
        "created_at": created_ns,
        "started_at": parse_time(state["StartedAt"]),
        "image": {"image": tags[0] if tags else container["Image"]},
        "image_ref": digests[0] if digests else container["Image"],
        "log_path": labels[LOG_PATH_LABEL],
        "image_id": container["Image"],
        "mounts": json.loads(labels.get(MOUNTS_LABEL, "[]")),
    }
    if state["Status"] == "created" and state["Error"]:
        return fields | {
            "state": cri.CONTAINER_EXITED,
            "finished_at": created_ns,
            "exit_code": START_ERROR_CODE,
            "reason": START_ERROR,
            "message": state["Error"],
        }
    if fields["state"] == cri.CONTAINER_EXITED:
        reason = "OOMKilled" if state["OOMKilled"] else "Error" if state["ExitCode"] else "Completed"
        fields |= {
            "finished_at": parse_time(state["FinishedAt"]),
            "exit_code": state["ExitCode"],
            "reason": reason,
            "message": state["Error"],
        }
    return fields


def convert_image(image: Fields) -> Fields:
    """Returns the fields of an Image. Docker omits the default registry from names, and CRI does not.

    An image without a digest was loaded or built on this machine. No registry provides it, so the kubelet must keep it.
    """
    return {
        "id": image["Id"],
        "repo_tags": _names(image["RepoTags"]),
        "repo_digests": _names(image["RepoDigests"]),
        "size": max(image["Size"], 0),
        "pinned": not image["RepoDigests"],
        **describe_image_user((image.get("Config") or {}).get("User") or ""),
    }


def _names(names: list[str] | None) -> list[str]:
    """Omits `<none>:<none>`, and other names that only Docker accepts."""
    found = []
    for name in names or ():
        with suppress(ValueError):
            found.append(str(parse_image_name(name)))
    return found


def parse_time(text: str) -> int:
    """Converts `2026-01-02T03:04:05.000000006Z` to nanoseconds since 1970. Returns 0 for Docker's zero time."""
    if text.startswith("0001-"):
        return 0
    seconds, _, fraction = text.rstrip("Z").partition(".")
    return int(datetime.fromisoformat(f"{seconds}+00:00").timestamp()) * 10**9 + int(fraction.ljust(9, "0")[:9])
