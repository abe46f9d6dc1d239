"""The code and the images that fake machines get. No archive exists: its name describes its content."""

from functools import cache
from pathlib import Path

from k8sfromscratch import DATA_FORMAT, __version__
from k8sfromscratch.provisioning.artifacts.build import Artifacts
from k8sfromscratch.provisioning.artifacts.environment import Environment
from k8sfromscratch.provisioning.artifacts.images import Image
from k8sfromscratch.provisioning.artifacts.node_bundle import Layer
from k8sfromscratch.provisioning.model.decisions.rollout import Release

ADDONS_IMAGE = "localhost/kfs-addons"


@cache
def build_artifacts(
    project: str = "p1",
    dependencies: str = "d1",
    *,
    tag: str = "1",
    image: str = "1",
    packages: tuple[str, ...] = (),
    is_compiled: bool = True,
) -> Artifacts:
    """The first arguments are the hashes of the parts. `image` is the digest of the add-ons' image."""
    images = tuple(
        Image(name, f"localhost/kfs-{name}:{tag}", Path(f"{name}:{tag}@{digest}.tar"), digest)
        for name, digest in {"addons": image, "prometheus": "2", "alertmanager": "4"}.items()
    )
    images += (Image("pause", "localhost/kfs-pause:1", Path("pause:1@3.tar"), "3"),)
    environment = Environment(
        build_layer("system", dependencies, packages),
        build_layer("runtime"),
        Path(f"dependencies-{dependencies}.tar.gz"),
        Path(f"masters-{dependencies}.tar.gz"),
        dependencies,
        Path(f"project-{project}.tar.gz"),
        project,
        is_compiled,
        version=parse_release(dependencies, project).version,
    )
    return Artifacts(environment, images, build_layer("registry"), build_layer("backup"))


def build_layer(kind: str, digest: str = "1", packages: tuple[str, ...] = ()) -> Layer:
    return Layer(f"{kind}-{digest}", Path(f"layer-{kind}-{digest}.tar.gz"), packages)


def build_release(minors_later: int = 0, data_format: int = DATA_FORMAT) -> Release:
    major, minor, *_ = __version__.split(".")
    version = f"{major}.{int(minor) + minors_later}.0" if minors_later else __version__
    return parse_release("d1", f"{version}_format_{data_format}")


@cache
def parse_release(dependencies: str, project: str) -> Release:
    """Returns the release with these hashes. It has the present version, unless the project's hash names another."""
    version, separator, data_format = project.partition("_format_")
    if not separator:
        return Release(__version__, DATA_FORMAT, f"{dependencies} {project}")
    return Release(version, int(data_format), f"{dependencies} {project}")


def select_artifacts(release: Release) -> Artifacts:
    """The tag of the images is the version."""
    dependencies, project = release.identity.split()
    return build_artifacts(project, dependencies, tag=release.version)
