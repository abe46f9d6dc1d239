"""Lets thousands of runs use the real roles: pure functions compute their result for the same arguments only once.

No role and no operation is cached, so each run executes all their decisions. `fast_keys` does the same for the keys.
"""

import hashlib
from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import fields, is_dataclass
from functools import cache, lru_cache, partial
from types import SimpleNamespace
from typing import Any

import pytest
import yaml
from jinja2 import Environment

from k8sfromscratch.component_base.flags import Flags
from k8sfromscratch.core.lifecycle import renewal
from k8sfromscratch.machine_tool.api import read_manifests
from k8sfromscratch.provisioning import files
from k8sfromscratch.provisioning.cluster import deployment
from k8sfromscratch.provisioning.model.sections.flags import merge_flags, read_flags
from k8sfromscratch.provisioning.model.sections.nodes import NodeSettings
from k8sfromscratch.provisioning.operations import files as file_operations
from k8sfromscratch.provisioning.operations.units import Service
from k8sfromscratch.roles import addons
from tests.support.fake_machines.fast_keys import FastKeys
from tests.support.fake_machines.processes import CACHED_MAX

PLAIN = frozenset({str, bytes, int, float, bool, type(None)})


def freeze(value: Any) -> Hashable:
    """Returns a hashable copy, which is equal for equal values. An object that is no dataclass stands for itself."""
    if type(value) in PLAIN:
        return value
    if isinstance(value, dict):
        return frozenset([(key, item if type(item) in PLAIN else freeze(item)) for key, item in value.items()])
    if isinstance(value, set):
        return frozenset(value)
    if isinstance(value, list | tuple):
        return tuple([item if type(item) in PLAIN else freeze(item) for item in value])
    if is_dataclass(value) and not isinstance(value, type):
        return tuple([freeze(getattr(value, name)) for name in _list_compared(type(value))])
    return value


@cache
def _list_compared(model: Any) -> list[str]:
    return [field.name for field in fields(model) if field.compare]


def _remember(function: Callable[..., Any]) -> Callable[..., Any]:
    """Like `functools.cache`, for arguments that contain lists and dictionaries."""
    results: dict[Hashable, Any] = {}

    def call(*arguments: object, **keywords: object) -> Any:
        key = freeze((arguments, keywords))
        if key not in results:
            results[key] = function(*arguments, **keywords)
        return results[key]

    return call


def _render(name: str, /, **values: object) -> str:
    return Environment.get_template(files.TEMPLATES, name).render(**values)


_render_once = _remember(_render)


def _get_template(name: str, *arguments: Any) -> Any:
    """Jinja passes further arguments for a template that another one extends. `nodes` are objects, and not values."""
    if arguments:
        return Environment.get_template(files.TEMPLATES, name, *arguments)
    return SimpleNamespace(render=lambda **values: (_render if "nodes" in values else _render_once)(name, **values))


_cached = lru_cache(maxsize=CACHED_MAX)
_hash_text = _cached(lambda text: hashlib.sha256(text.encode()).hexdigest())


def _cache_by_text(attribute: property) -> property:
    """The property of a `Service` depends only on its text."""
    read = _cached(lambda text: attribute.__get__(Service("", text)))
    return property(lambda service: read(service.text))


_initialize = Flags.__init__
_build_argv = Flags.argv


@_remember
def _check_flags(model: type[Flags], values: dict[str, Any]) -> dict[str, Any]:
    """Returns the attributes of these flags. All equal flags share the cache of their command lines."""
    flags = object.__new__(model)
    _initialize(flags, **values)
    return vars(flags) | {"_argv": cache(partial(_build_argv, flags))}


def _set_flags(flags: Flags, **values: Any) -> None:
    vars(flags).update(_check_flags(type(flags), values))


def _get_argv(flags: Flags, always: Sequence[str] = ()) -> list[str]:
    build = vars(flags).get("_argv") or partial(_build_argv, flags)
    return list(build(tuple(always)))


_KEYS = FastKeys()
_REPLACEMENTS: list[tuple[object, str, object]] = [
    (files.TEMPLATES, "get_template", _get_template),
    (files.File, "sha256", property(lambda file: _hash_text(file.content))),
    (Service, "command", _cache_by_text(vars(Service)["command"])),
    (Service, "inputs", _cache_by_text(vars(Service)["inputs"])),
    (renewal, "hash_without_dates", _cached(renewal.hash_without_dates)),
    (Flags, "__init__", _set_flags),
    (Flags, "argv", _get_argv),
    (Flags, "parse", classmethod(_remember(vars(Flags)["parse"].__func__))),
    (deployment, "NodeSettings", cache(NodeSettings)),
    (deployment, "read_flags", _remember(read_flags)),
    (deployment, "merge_flags", _remember(merge_flags)),
    (addons, "yaml", SimpleNamespace(**vars(yaml) | {"safe_dump": _remember(yaml.safe_dump)})),
    (addons, "read_manifests", _cached(read_manifests)),
    (addons, "build_removal", _cached(addons.build_removal)),
    # Fake machines read the files of a command, and not its archive.
    (file_operations, "archive", lambda _files: ""),
]


@contextmanager
def use_caches() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patches, _KEYS.use():
        for owner, name, replacement in _REPLACEMENTS:
            patches.setattr(owner, name, replacement)
        yield
