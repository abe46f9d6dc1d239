"""Builds the container images in `images/*.yaml` without a registry. Only Debian's packages are downloaded. Images in
`images/optional` are built for the clusters that use them.

A recipe lists Debian packages and the files to keep. The packages are extracted in memory, not installed, so no
maintainer scripts run, and the control host needs neither root nor Linux. `links` creates several names for one program
(busybox's applets), `wheels` adds the nodes' Python environment, and `without` removes modules that the image's programs
do not import.

An archive is cached under a hash of all its inputs. `:{hash}` in the image's reference is replaced with that hash. A
changed image therefore has a new name, and nodes load only changed images again. The name is the same for all
architectures, so that a cluster can have nodes of several.

One input is `images/debian.lock`, so a security fix in it gives a new image.
"""

import hashlib
import json
import tempfile
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

import yaml
from pydantic import BaseModel, ConfigDict, Field, ValidationError

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.machine_tool.packages import DebianPackage, build_project_url, list_wheels
from k8sfromscratch.provisioning.artifacts import debian_lock, oci
from k8sfromscratch.provisioning.artifacts.bytecode import OPTIONS, Compiler, add_bytecode, find_compiler
from k8sfromscratch.provisioning.artifacts.debian import SUITE, Archive, open_archive
from k8sfromscratch.provisioning.artifacts.environment import Environment
from k8sfromscratch.provisioning.artifacts.layers import prune_files
from k8sfromscratch.provisioning.artifacts.tree import DIRECTORY, Tree, make_file, make_link
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.long_steps import track
from k8sfromscratch.provisioning.paths import CACHE_DIR, PACKAGE, SHIPPED

RECIPES = PACKAGE / "images"


class Links(BaseModel):
    """Creates links `bin/NAME -> program` for each word of `names`."""

    model_config = ConfigDict(extra="forbid")

    program: str
    names: str
    into: str = "bin"


class Recipe(BaseModel):
    model_config = ConfigDict(extra="forbid")

    reference: str
    lab_reference: str = ""
    """Another name that it has instead in labs."""
    debian: str = SUITE
    packages: list[str]
    keep: list[str] = Field(default_factory=list)
    """Files to keep. An empty list keeps all."""
    drop: list[str] = Field(default_factory=list)
    """Paths (globs) to delete."""
    directories: list[str] = Field(default_factory=list)
    files: dict[str, str] = Field(default_factory=dict)
    links: Links | None = None
    bytecode: str = ""
    """Directory with Python sources to compile, if the control host has a compiler for them. A container cannot store
    bytecode, and otherwise compiles at each start.
    """
    wheels: bool = False
    without: list[str] = Field(default_factory=list)
    """Globs below site-packages that the image's programs do not import."""
    entrypoint: list[str] = Field(default_factory=list)
    cmd: list[str] = Field(default_factory=list)
    env: dict[str, str] = Field(default_factory=dict)
    user: str = ""


@dataclass(frozen=True)
class Image:
    """A built image. `digest` is the digest of its manifest, which container runtimes report for `reference`."""

    name: str
    reference: str
    archive: Path
    digest: str

    @property
    def config_digest(self) -> str:
        """The digest of its configuration, which Docker reports as its id."""
        return oci.config_digest(self.archive)


def ensure(environment: Environment, optional: Iterable[str] = (), *, is_lab: bool = True) -> list[Image]:
    """Returns the images of every cluster and the `optional` ones, for the architecture of the environment. Builds those
    whose archive does not exist.
    """
    images = []
    for file in _list_recipes(optional):
        recipe = load_recipe(file)
        lowest = debian_lock.read_lowest(file.stem)
        inputs = [file.read_bytes(), json.dumps(lowest).encode()]
        if recipe.wheels:
            inputs.append(environment.project_hash.encode())  # it covers the lock of the wheels
        digest = hashlib.sha256(b"\0".join(inputs)).hexdigest()[:12]
        reference = recipe.reference.replace("{hash}", digest)
        prefix = f"{file.stem}-{environment.architecture}"
        if is_lab and recipe.lab_reference:
            reference = recipe.lab_reference
            prefix = f"lab-{prefix}"
        archive = SHIPPED / f"{prefix}-{digest}{'' if environment.compiled else '-source'}.tar"
        if not archive.exists():
            debian = open_archive(recipe.debian, environment.architecture)
            with track(f"Building the image {file.stem}"):
                _build(recipe, reference, archive, environment, debian, lowest)
            prune_files(archive, f"{prefix}-*.tar")
        images.append(Image(file.stem, reference, archive, oci.manifest_digest(archive)))
    return images


def ensure_bases(architecture: str, optional: Iterable[str] = ()) -> None:
    """Builds the part of `ensure` that does not need the environment: the layers with Debian's files."""
    for file in _list_recipes(optional):
        recipe = load_recipe(file)
        with track(f"Building the image {file.stem}"):
            _ensure_base(recipe, open_archive(recipe.debian, architecture), debian_lock.read_lowest(file.stem))


def _list_recipes(optional: Iterable[str]) -> list[Path]:
    return [*sorted(RECIPES.glob("*.yaml")), *(RECIPES / "optional" / f"{name}.yaml" for name in optional)]


def load_recipe(file: Path) -> Recipe:
    try:
        return Recipe.model_validate(yaml_limits.load(file.read_text()))
    except (ValidationError, yaml.YAMLError) as error:
        raise SpecError(f"{file}: {error}") from error


def _build(
    recipe: Recipe, reference: str, archive: Path, environment: Environment, debian: Archive, lowest: Mapping[str, str]
) -> None:
    base, urls = _ensure_base(recipe, debian, lowest)
    layers = [base]
    with tempfile.TemporaryDirectory() as work:
        if recipe.wheels:
            # Two layers, so that a change of our source changes only the small one.
            project, dependencies, _ = environment.trees
            without = [f"{environment.site[1:]}/{pattern}" for pattern in recipe.without]
            layers.append(oci.make_layer(dependencies, _name_layer(dependencies.name, *without), without))
            layers.append(oci.make_layer(project, Path(work, "project.tar.gz"), without))
            wheels = (dependencies / environment.site[1:]).glob("*.dist-info")
            urls += list_wheels(wheel for wheel in wheels if not any(map(wheel.match, recipe.without)))
            urls.append(build_project_url(environment.version, environment.project_hash))
        process = recipe.entrypoint, recipe.cmd, recipe.env, recipe.user
        config = oci.ImageConfig(*process, architecture=environment.architecture, comment=" ".join(urls))
        oci.write_archive(archive, reference, layers, config)


def _ensure_base(recipe: Recipe, debian: Archive, lowest: Mapping[str, str]) -> tuple[oci.Layer, list[str]]:
    """Returns the layer with Debian's files, and the URLs of its packages. Raises ProvisioningError if one is too old."""
    compiler = find_compiler() if recipe.bytecode else None
    files = recipe.model_dump_json(exclude={"reference", "entrypoint", "cmd", "env", "user", "wheels", "without"})
    file = _name_layer(files, json.dumps(lowest), debian.architecture, str(compiler and OPTIONS))
    listing = file.with_suffix(".packages")

    def build() -> Tree:
        tree, packages = build_base(recipe, debian, compiler)
        debian_lock.require_lowest(packages, lowest)
        listing.parent.mkdir(parents=True, exist_ok=True)
        listing.write_text("\n".join(debian.build_url(package) for package in packages))
        return tree

    return oci.ensure_layer(file, build), listing.read_text().split()


def _name_layer(*inputs: str) -> Path:
    digest = hashlib.sha256("\0".join(inputs).encode()).hexdigest()[:12]
    return CACHE_DIR / "images" / f"layer-{digest}.tar.gz"


def build_base(recipe: Recipe, debian: Archive, compiler: Compiler | None = None) -> tuple[Tree, list[DebianPackage]]:
    """Returns the files of the recipe's packages with the recipe's changes, and the packages of which a file remains."""
    tree = debian.extract(recipe.packages)
    if recipe.keep:
        extracted = tree.entries
        tree = Tree()
        for path in recipe.keep:
            entry = extracted.get(path) or extracted.get(f"usr/{path}")
            if entry is None:
                raise SpecError(f"{recipe.reference}: keep: the packages contain no {path}")
            tree.add(path, entry)
    tree.drop(recipe.drop)
    for directory in recipe.directories:
        tree.add(directory, replace(DIRECTORY, mode=0o1777) if directory == "tmp" else DIRECTORY)
    for name, text in recipe.files.items():
        tree.add(name, make_file(text.encode(), 0o755 if text.startswith("#!") else 0o644))
    if compiler is not None:
        add_bytecode(tree, recipe.bytecode, compiler)
    if recipe.links is not None:
        for name in recipe.links.names.split():
            tree.add(f"{recipe.links.into}/{name}", make_link(recipe.links.program))
    return tree, debian.list_sources(recipe.packages, tree)
