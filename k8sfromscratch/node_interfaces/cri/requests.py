"""The rules for CRI's requests that both of our servers share: filters, and checks of a container's configuration.

Sources: the comments of CRI's messages, and containerd for what they leave open.
"""

import re
from collections.abc import Iterable
from typing import Any

from google.protobuf.json_format import MessageToDict
from grpc import StatusCode

from k8sfromscratch.component_base.grpc.server import Rejected
from k8sfromscratch.node_interfaces.cri import cri_messages as cri

USER_CHARACTERS_MAX = 256
"""Linux has no longer names. Those of a few images could exceed the size of the message that lists all images."""


def describe_image_user(text: str) -> dict[str, Any]:
    """Returns the field `uid` or `username` of an Image. `text` is any `USER[:GROUP]` that its author has chosen."""
    user = text.partition(":")[0][:USER_CHARACTERS_MAX]
    is_number = re.fullmatch(r"[0-9]{1,18}", user)  # other digits do not fit into the message
    return {"uid": {"value": int(user)}} if is_number else {"username": user}


def select(wanted: Any, found: Iterable[dict[str, Any]]) -> list[dict[str, Any]]:
    """Returns the sandboxes or containers that a filter selects. Its ids may be shortened.

    Each item has the fields of the list's message: `id`, `labels`, `state`, and `pod_sandbox_id` for a container.
    """
    given = {field.name: value for field, value in wanted.ListFields()}
    labels = dict(wanted.label_selector).items()
    return [
        item
        for item in found
        if labels <= item["labels"].items()
        and all(item[key].startswith(given[key]) for key in ("id", "pod_sandbox_id") if key in given)
        and ("state" not in given or item["state"] == wanted.state.state)
    ]


def check_container(config: Any) -> None:
    """Raises Rejected if a ContainerConfig is not valid, or needs a feature that our servers do not announce."""
    security = config.linux.security_context
    if security.HasField("run_as_group") and not (security.HasField("run_as_user") or security.run_as_username):
        message = f"user group {security.run_as_group.value} is specified without user: set run_as_user too"
        raise Rejected(StatusCode.INVALID_ARGUMENT, message)
    for mount in config.mounts:
        if mount.recursive_read_only:
            message = f"{mount.container_path}: recursive read-only mounts are not supported"
            raise Rejected(StatusCode.INVALID_ARGUMENT, message)


def read_seccomp_type(security: Any) -> int:
    """Returns the type of the profile. A missing profile is Unconfined, although an empty one is RuntimeDefault."""
    return int(security.seccomp.profile_type) if security.HasField("seccomp") else cri.PROFILE_TYPES["Unconfined"]


def describe_mounts(config: Any) -> list[dict[str, Any]]:
    """Returns the field `mounts` of a container's status, in a form that can be stored as JSON."""
    return [MessageToDict(mount, preserving_proto_field_name=True) for mount in config.mounts]
