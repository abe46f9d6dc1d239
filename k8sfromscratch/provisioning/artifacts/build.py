"""Builds what a deployment sends to the machines: the node bundle, the Python environment and the container images.

The builds run on the host of `deploy.py`, and are reused until their sources change. pyinfra runs `deploy.py` once for
each machine, in greenlets of one process. The first greenlet builds, and the others wait for the result.
"""

import threading
from dataclasses import dataclass
from functools import cache, partial

from k8sfromscratch.provisioning.artifacts import environment, images, layers, node_bundle
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.artifacts.environment import Environment
from k8sfromscratch.provisioning.artifacts.images import Image
from k8sfromscratch.provisioning.artifacts.node_bundle import Layer
from k8sfromscratch.provisioning.artifacts.project import read_project
from k8sfromscratch.provisioning.artifacts.wheelhouse import Wheelhouse
from k8sfromscratch.provisioning.parallel import run_in_parallel

OPTIONAL_IMAGES = ("prometheus", "alertmanager")
"""The images that only clusters with `monitoring` or `alerts` need."""

_LOCK = threading.Lock()


@dataclass(frozen=True)
class Artifacts:
    environment: Environment
    images: tuple[Image, ...]
    registry: Layer | None = None
    backup: Layer | None = None

    def image(self, name: str) -> Image:
        return next(image for image in self.images if image.name == name)


def select_optional(*, monitoring: bool, alerts: bool) -> tuple[str, ...]:
    return OPTIONAL_IMAGES if alerts else ("prometheus",) if monitoring else ()


def ensure(
    architecture: str = "amd64",
    *,
    monitoring: bool = False,
    alerts: bool = False,
    registry: bool = False,
    backups: bool = False,
    is_lab: bool = True,
) -> Artifacts:
    """Returns the artifacts for machines of an architecture. `monitoring` and `alerts` add their images, and
    `registry` and `backups` their layers. `is_lab` selects the names of the images.
    """
    optional = select_optional(monitoring=monitoring, alerts=alerts)
    with _LOCK:
        _build_parts(architecture, optional)
        return Artifacts(
            _ensure_environment(architecture),
            _ensure_images(architecture, optional, is_lab),
            _ensure_layer("registry", architecture) if registry else None,
            _ensure_layer("backup", architecture) if backups else None,
        )


_ensure_layer = cache(node_bundle.ensure)
_read_project = cache(read_project)


@cache
def _build_parts(architecture: str, optional: tuple[str, ...]) -> None:
    """Builds in parallel what needs no other part. One downloads while the others unpack or compile."""

    def build_packages() -> None:
        with cache_lock("environment"):
            environment.ensure_packages(Wheelhouse(architecture), _read_project())

    def build_bases() -> None:
        with cache_lock("images"):
            images.ensure_bases(architecture, optional)

    build_layers = (partial(_ensure_layer, kind, architecture) for kind in ("runtime", "system"))
    download_wheels = partial(environment.download_wheels, Wheelhouse(architecture))
    run_in_parallel(download_wheels, build_packages, *build_layers, build_bases)


@cache
def _ensure_environment(architecture: str) -> Environment:
    system = _ensure_layer("system", architecture)
    runtime = _ensure_layer("runtime", architecture)
    with cache_lock("environment"):
        built = environment.ensure(Wheelhouse(architecture), _read_project(), system, runtime)
        layers.hold((*built.archives, *built.trees))
        return built


@cache
def _ensure_images(architecture: str, optional: tuple[str, ...], is_lab: bool) -> tuple[Image, ...]:
    node_environment = _ensure_environment(architecture)
    with cache_lock("images"):
        built = tuple(images.ensure(node_environment, optional, is_lab=is_lab))
        layers.hold(image.archive for image in built)
        return built
