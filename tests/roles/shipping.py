"""Replaces the artifacts that the control host would build, and what roles read of pyinfra's state."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

from k8sfromscratch.provisioning.artifacts import build
from k8sfromscratch.provisioning.artifacts.environment import Environment
from k8sfromscratch.provisioning.artifacts.images import Image


@contextmanager
def shipping(
    wanted: Environment | None = None,
    wheel: str = "wheel-1",
    images: Sequence[Image] | None = None,
    image: str = "docker.io/k8sfromscratch/addons:1",
) -> Iterator[None]:
    """Lets `get_artifacts` return the environment `wanted`, or one whose project has the hash `wheel`, and `images`, or
    an image of the add-ons with the reference `image`.
    """
    environment = wanted or Environment("3.11", Path("dependencies.tar.gz"), "d1", Path("project.tar.gz"), wheel, True)
    usual = (
        Image("addons", image, Path("addons.tar"), "sha256:1"),
        Image("prometheus", "p:1", Path("p.tar"), "sha256:2"),
    )
    artifacts = build.Artifacts(environment, usual if images is None else tuple(images))
    with patch.object(build, "ensure", lambda *_, **__: artifacts):
        yield


def build_state(reached: Sequence[Any], is_in_limit: Callable[[Any], bool]) -> SimpleNamespace:
    """Returns pyinfra's state while it runs the operations."""
    return SimpleNamespace(
        activated_hosts=reached,
        is_host_in_limit=is_in_limit,
        is_executing=True,
        config=SimpleNamespace(DIFF=False),
        add_callback_handler=lambda _handler: None,
    )
