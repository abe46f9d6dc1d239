"""Features that only newer container runtimes have, and what the kubelet does without them.

    field of the pod                      without the feature
    hostUsers: false                      the sandbox is not created
    recursiveReadOnly: Enabled            the container is not created
    recursiveReadOnly: IfPossible         mounts below the volume stay writable
    supplementalGroupsPolicy: Strict      the node rejects the pod (`admission`)

Older runtimes ignore the fields of CRI that they do not know, so the kubelet must check them itself.
"""

from collections.abc import Mapping, Sequence
from dataclasses import field, replace

from k8sfromscratch.api.objects import Object
from k8sfromscratch.common.records import record
from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.core.containers.runtime_config import Mount


@record
class HandlerFeatures:
    """Features of one configuration of the runtime, which a RuntimeClass selects."""

    has_recursive_read_only: bool = False
    has_user_namespaces: bool = False


@record
class RuntimeFeatures:
    """`handlers` contains the configurations by name. The name of the default one is empty."""

    handlers: Mapping[str, HandlerFeatures] = field(default_factory=dict)
    has_strict_groups: bool = False


def describe_features(features: RuntimeFeatures) -> Object:
    """Returns the fields `features` and `runtimeHandlers` of a node's status. The latter is None without handlers."""
    handlers = [
        {
            "name": name,
            "features": {
                "recursiveReadOnlyMounts": found.has_recursive_read_only,
                "userNamespaces": found.has_user_namespaces,
            },
        }
        for name, found in sorted(features.handlers.items())
    ]
    return {"features": {"supplementalGroupsPolicy": features.has_strict_groups}, "runtimeHandlers": handlers or None}


def require_user_namespaces(handler: HandlerFeatures) -> None:
    if not handler.has_user_namespaces:
        raise ConfigError(
            "hostUsers: false: the node's runtime does not support user namespaces; they need containerd 2 and runc 1.2"
        )


def wants_recursive_read_only(container: Object) -> bool:
    return any(m.get("recursiveReadOnly") in ("Enabled", "IfPossible") for m in container.get("volumeMounts") or ())


def make_recursive(mounts: Sequence[Mount], container: Object, handler: HandlerFeatures) -> list[Mount]:
    """Applies `recursiveReadOnly` to the container's mounts. Raises ConfigError if the runtime cannot enforce it."""
    paths = set()
    for wanted in container.get("volumeMounts") or ():
        mode = wanted.get("recursiveReadOnly")
        if mode == "Enabled" and not handler.has_recursive_read_only:
            raise ConfigError(
                f'volume "{wanted["name"]}" requested recursive read-only mode, but it is not supported by the runtime'
            )
        if mode in ("Enabled", "IfPossible") and handler.has_recursive_read_only:
            paths.add(wanted["mountPath"])
    return [replace(mount, is_recursive=mount.container_path in paths) for mount in mounts]
