"""Builds the container images in `images/*.yaml` without a registry. Only Debian's packages are downloaded. Images in
`images/optional` are built for the clusters that use them.

A recipe lists Debian packages and the files to keep. The packages are extracted in memory, not installed, so no
maintainer scripts run, and the control host needs neither root nor Linux. `links` creates several names for one program
(busybox's applets), `wheels` adds the nodes' Python environment, and `without` removes modules that the image's programs
do not import.

An archive is cached under a hash of all its inputs. `:{hash}` in the image's reference is replaced with that hash. A
changed image therefore has a new name, and nodes load only changed images again. The name is the same for all
architectures, so that a cluster can have nodes of several.
"""

import hashlib
import tempfile
from collections.abc import Iterable
from dataclasses import dataclass, replace
from functools import cache, partial
from pathlib import Path

import yaml
from pydantic import BaseModel, ConfigDict, Field, ValidationError

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.provisioning.artifacts import oci
from k8sfromscratch.provisioning.artifacts.bytecode import Compiler, compile_files, find_compiler
from k8sfromscratch.provisioning.artifacts.debian import Archive
from k8sfromscratch.provisioning.artifacts.environment import Environment
from k8sfromscratch.provisioning.artifacts.layers import prune_files
from k8sfromscratch.provisioning.artifacts.tree import DIRECTORY, Tree, make_file, make_link
from k8sfromscratch.provisioning.errors import SpecError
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
    debian: str = "bookworm"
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


def ensure(environment: Environment, optional: Iterable[str] = ()) -> list[Image]:
    """Returns the images of every cluster and the `optional` ones, for the architecture of the environment. Builds those
    whose archive does not exist.
    """
    images = []
    debian = cache(partial(Archive, architecture=environment.architecture))
    for file in (*sorted(RECIPES.glob("*.yaml")), *(RECIPES / "optional" / f"{name}.yaml" for name in optional)):
        recipe = load_recipe(file)
        inputs = [file.read_bytes()]
        if recipe.wheels:
            inputs.append(environment.project_hash.encode())  # it covers the lock
        digest = hashlib.sha256(b"\0".join(inputs)).hexdigest()[:12]
        reference = recipe.reference.replace("{hash}", digest)
        prefix = f"{file.stem}-{environment.architecture}"
        archive = SHIPPED / f"{prefix}-{digest}{'' if environment.compiled else '-source'}.tar"
        if not archive.exists():
            _build(recipe, reference, archive, environment, debian(recipe.debian))
            prune_files(archive, f"{prefix}-*.tar")
        images.append(Image(file.stem, reference, archive, oci.manifest_digest(archive)))
    return images


def load_recipe(file: Path) -> Recipe:
    try:
        return Recipe.model_validate(yaml_limits.load(file.read_text()))
    except (ValidationError, yaml.YAMLError) as error:
        raise SpecError(f"{file}: {error}") from error


def _build(recipe: Recipe, reference: str, archive: Path, environment: Environment, debian: Archive) -> None:
    compiler = find_compiler(environment.python) if recipe.bytecode else None
    files = recipe.model_dump_json(exclude={"reference", "entrypoint", "cmd", "env", "user", "wheels", "without"})
    base = _name_layer(files, environment.architecture, str(compiler is None))
    layers = [oci.ensure_layer(base, lambda: build_base(recipe, debian, compiler))]
    config = oci.ImageConfig(
        recipe.entrypoint, recipe.cmd, recipe.env, recipe.user, architecture=environment.architecture
    )
    with tempfile.TemporaryDirectory() as work:
        if recipe.wheels:
            # Two layers, so that a change of our source changes only the small one.
            project, dependencies = environment.worker_trees
            without = [f"{environment.site[1:]}/{pattern}" for pattern in recipe.without]
            layers.append(oci.make_layer(dependencies, _name_layer(dependencies.name, *without), without))
            layers.append(oci.make_layer(project, Path(work, "project.tar.gz"), without))
        oci.write_archive(archive, reference, layers, config)


def _name_layer(*inputs: str) -> Path:
    digest = hashlib.sha256("\0".join(inputs).encode()).hexdigest()[:12]
    return CACHE_DIR / "images" / f"layer-{digest}.tar.gz"


def build_base(recipe: Recipe, debian: Archive, compiler: Compiler | None = None) -> Tree:
    """Returns the files of the recipe's packages with the recipe's changes."""
    tree = debian.extract(recipe.packages)
    if recipe.keep:
        extracted, tree = tree.entries, Tree()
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
        _add_bytecode(tree, recipe.bytecode, compiler)
    if recipe.links is not None:
        for name in recipe.links.names.split():
            tree.add(f"{recipe.links.into}/{name}", make_link(recipe.links.program))
    return tree


def _add_bytecode(tree: Tree, directory: str, compiler: Compiler) -> None:
    with tempfile.TemporaryDirectory() as name:
        root = Path(name)
        for path, entry in tree.entries.items():
            if path.startswith(f"{directory}/") and path.endswith(".py") and not entry.target:
                (root / path).parent.mkdir(parents=True, exist_ok=True)
                (root / path).write_bytes(entry.content)
        compile_files(compiler, root, root.rglob("*.py"))
        for file in root.rglob("*.pyc"):
            tree.add(file.relative_to(root).as_posix(), make_file(file.read_bytes()))
