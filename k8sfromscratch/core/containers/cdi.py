"""Container Device Interface (CDI): converts the description of a device to what a container needs.

Vendors write files such as this one. Device plugins refer to `example.com/gpu=0`:

    {"cdiVersion": "0.6.0", "kind": "example.com/gpu",
     "devices": [{"name": "0", "containerEdits": {"deviceNodes": [{"path": "/dev/gpu0"}]}}],
     "containerEdits": {"env": ["GPU_LIBRARY=/gpu"], "mounts": [{"hostPath": "/opt/gpu", "containerPath": "/gpu"}]}}

The outer edits apply once if a container gets any device of the file.
Source: https://github.com/cncf-tags/container-device-interface, SPEC.md.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from k8sfromscratch.api.objects import Object
from k8sfromscratch.core.containers.device_allocations import DevicesUnavailable
from k8sfromscratch.core.containers.runtime_config import ContainerDevices, Device, Mount

ANNOTATION_PREFIX = "cdi.k8s.io/"
"""Older device plugins pass the names in annotations of the container."""
_CONVERTED = frozenset({"env", "deviceNodes", "mounts", "additionalGids"})
_PROPAGATIONS = {"rshared": "Bidirectional", "shared": "Bidirectional", "rslave": "HostToContainer"}
_IGNORED_OPTIONS = frozenset({"bind", "rbind", "rw", "nosuid", "nodev", "private", "rprivate", "noatime", "relatime"})
"""Options that each mount of a container has, or that do not change what the container can do."""


def list_cdi_names(devices: Iterable[str], annotations: Mapping[str, str]) -> tuple[str, ...]:
    """Returns the names of all CDI devices that a container requests, each once."""
    annotated = (text for key, text in sorted(annotations.items()) if key.startswith(ANNOTATION_PREFIX))
    return tuple(dict.fromkeys([*devices, *(name.strip() for text in annotated for name in text.split(","))]))


def apply_cdi_devices(wanted: ContainerDevices, specs: Sequence[Object]) -> ContainerDevices:
    """Replaces the CDI names by environment variables, device files, mounts and groups.

    `specs` are the contents of all CDI files. Later ones have priority. Raises DevicesUnavailable for unknown devices, and
    for those that need more, such as hooks.
    """
    known = {f"{spec.get('kind')}={device.get('name')}": (spec, device) for spec in specs for device in _devices(spec)}
    if missing := [name for name in wanted.cdi_devices if name not in known]:
        raise DevicesUnavailable(f"CDI device injection failed: unresolvable CDI devices {', '.join(missing)}")
    edits: list[tuple[str, Object]] = []
    shared: dict[int, tuple[str, Object]] = {}
    for name in wanted.cdi_devices:
        spec, device = known[name]
        edits.append((name, device.get("containerEdits") or {}))
        shared.setdefault(id(spec), (name, spec.get("containerEdits") or {}))
    edits += shared.values()
    for name, edit in edits:
        if unsupported := sorted(key for key, value in edit.items() if value and key not in _CONVERTED):
            raise _reject(name, " and ".join(unsupported))
    variables = (variable.partition("=") for _, edit in edits for variable in edit.get("env") or ())
    return replace(
        wanted,
        env={**wanted.env, **{name: value for name, _, value in variables}},
        devices=(*wanted.devices, *(_read_node(node) for _, edit in edits for node in edit.get("deviceNodes") or ())),
        mounts=(*wanted.mounts, *(_read_mount(name, m) for name, edit in edits for m in edit.get("mounts") or ())),
        groups=(*wanted.groups, *(group for _, edit in edits for group in edit.get("additionalGids") or ())),
        cdi_devices=(),
    )


def _devices(spec: Object) -> Sequence[Object]:
    return spec.get("devices") or ()


def _reject(name: str, needed: str) -> DevicesUnavailable:
    return DevicesUnavailable(f"the CDI device {name} has {needed}, which only containerd 1.7 and Docker 25 support")


def _read_node(node: Object) -> Device:
    return Device(node["path"], node.get("hostPath") or node["path"], node.get("permissions") or "rwm")


def _read_mount(name: str, mount: Object) -> Mount:
    options = set(mount.get("options") or ())
    if unknown := sorted(options - _IGNORED_OPTIONS - _PROPAGATIONS.keys() - {"ro"}):
        raise _reject(name, f"a mount with the option {unknown[0]}")
    if mount.get("type") not in (None, "", "bind", "none"):
        raise _reject(name, f"a mount of the type {mount['type']}")
    propagation = next((_PROPAGATIONS[option] for option in sorted(options & _PROPAGATIONS.keys())), "None")
    return Mount(mount["containerPath"], mount["hostPath"], "ro" in options, propagation)
