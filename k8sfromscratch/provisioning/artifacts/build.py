"""Builds what the lab sends to its machines: the Python environment and the container images.

The builds run on the host of `deploy.py`, and are reused until their sources change. pyinfra runs `deploy.py` once for
each machine, in greenlets of one process. The first greenlet builds, and the others wait for the result.
"""

import threading
from dataclasses import dataclass
from functools import cache

from k8sfromscratch.provisioning.artifacts import environment, images, layers
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.artifacts.environment import Environment
from k8sfromscratch.provisioning.artifacts.images import Image
from k8sfromscratch.provisioning.artifacts.project import read_project
from k8sfromscratch.provisioning.artifacts.wheelhouse import NODE_PYTHON, Wheelhouse

OPTIONAL_IMAGES = ("prometheus",)
"""The images that only clusters with `monitoring` need."""

_LOCK = threading.Lock()


@dataclass(frozen=True)
class Artifacts:
    environment: Environment
    images: tuple[Image, ...]

    def image(self, name: str) -> Image:
        return next(image for image in self.images if image.name == name)


def ensure(
    python: str = NODE_PYTHON, architecture: str = "amd64", *, monitoring: bool = False, is_lab: bool = True
) -> Artifacts:
    """Returns the artifacts for machines with this Python version and architecture. The images do not depend on the
    version, because they contain their own Python. With `monitoring`, they include Prometheus. `is_lab` selects the
    names of the images.
    """
    optional = OPTIONAL_IMAGES if monitoring else ()
    with _LOCK:
        return Artifacts(
            _ensure_environment(Wheelhouse(python, architecture)), _ensure_images(architecture, optional, is_lab)
        )


@cache
def _ensure_environment(wheels: Wheelhouse) -> Environment:
    with cache_lock("environment"):
        built = environment.ensure(wheels, read_project())
        layers.hold((*built.archives, *built.trees))
        return built


@cache
def _ensure_images(architecture: str, optional: tuple[str, ...], is_lab: bool) -> tuple[Image, ...]:
    node_environment = _ensure_environment(Wheelhouse(NODE_PYTHON, architecture))
    with cache_lock("images"):
        built = tuple(images.ensure(node_environment, optional, is_lab=is_lab))
        layers.hold(image.archive for image in built)
        return built
