"""The user's own settings for containerd, which are merged into the configuration of the role `runtime`.

containerd's own `imports` cannot do this: in release 1.6, an imported file replaces the whole section of a plugin.
"""

import tomllib
from collections.abc import Iterable
from typing import Annotated, Any

from pydantic import AfterValidator

from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.sections.credentials import SECRET

CRI = "io.containerd.grpc.v1.cri"
RUNC = "io.containerd.runc.v2"


def _check(text: str) -> str:
    try:
        settings = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise ValueError(f"the text is not TOML: {error}") from error
    plugins = settings.get("plugins", {})
    if not isinstance(plugins, dict):
        raise ValueError("`plugins` must be a table")
    if settings.get("version", 2) != 2 or any(name == "cri" or ".cri.v1." in name for name in plugins):
        raise ValueError(f'all releases of containerd get version 2 of its format: use [plugins."{CRI}"]')
    return text


ContainerdConfig = Annotated[str, AfterValidator(_check), SECRET]


def join_patches(first: str, second: str) -> str:
    """Returns one text with the effect of both. Raises SpecError."""
    if not (first and second):
        return first or second
    import tomli_w

    try:
        return tomli_w.dumps(_merge(tomllib.loads(first), tomllib.loads(second)))
    except ValueError as error:
        raise SpecError(f"containerd_config of a machine: {error}") from None


def merge_config(ours: str, patches: Iterable[str]) -> str:
    """Tables are merged, and other values replaced. A runtime of runc's type gets our cgroup driver by default.

    Raises ValueError if a patch replaces a table by a value.
    """
    if not (patches := list(filter(None, patches))):
        return ours
    import tomli_w  # few clusters have such settings

    merged = tomllib.loads(ours)
    for patch in patches:
        _merge(merged, tomllib.loads(patch))
    runtimes = merged["plugins"][CRI]["containerd"]["runtimes"]
    for name, runtime in runtimes.items():
        if isinstance(runtime, dict) and runtime.get("runtime_type") == RUNC:
            runtimes[name] = _merge(
                {"options": {"SystemdCgroup": runtimes["runc"]["options"]["SystemdCgroup"]}}, runtime
            )
    return f"# Written by the runtime role, with the setting `containerd_config`.\n{tomli_w.dumps(merged)}"


def read_storage(patches: Iterable[str]) -> tuple[str, str]:
    """Returns the root directory and the snapshotter that the user has set. Each is "" by default."""
    root = snapshotter = ""
    for settings in map(tomllib.loads, patches):
        root = settings.get("root", root)
        match settings.get("plugins", {}).get(CRI):
            case {"containerd": {"snapshotter": name}}:
                snapshotter = name
    return str(root), str(snapshotter)


def _merge(target: dict[str, Any], patch: dict[str, Any]) -> dict[str, Any]:
    for key, value in patch.items():
        if not isinstance(target.get(key), dict):
            target[key] = value
        elif isinstance(value, dict):
            _merge(target[key], value)
        else:
            raise ValueError(f"`{key}` must be a table")
    return target
