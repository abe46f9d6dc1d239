"""Builds the container images in `images/*.yaml` without a registry. Only Debian's packages are downloaded. Images in
`images/optional` are built for the clusters that use them.

A recipe lists Debian packages and the files to keep. The packages are extracted, not installed, so no maintainer
scripts run. `links` creates several names for one program (busybox's applets), `wheels` adds the nodes' Python
environment, and `without` removes modules that the image's programs do not import.

An archive is cached under a hash of all its inputs. `:{hash}` in the image's reference is replaced with that hash. A
changed image therefore has a new name, and nodes load only changed images again.
"""

import hashlib
import shutil
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

import yaml
from pydantic import BaseModel, ConfigDict, Field, ValidationError

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.provisioning.artifacts.environment import SHIPPED, Environment
from k8sfromscratch.provisioning.artifacts.oci import (
    ImageConfig,
    Layer,
    config_digest,
    make_layer,
    manifest_digest,
    write_archive,
)
from k8sfromscratch.provisioning.artifacts.project import PACKAGE
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.paths import CACHE_DIR
from k8sfromscratch.provisioning.shell import require_root, run, run_alone

RECIPES = PACKAGE / "images"
FORMAT = "-docker"
"""Part of the archives' names. Change it together with the format, so that archives of earlier releases are not used."""


class Links(BaseModel):
    """Creates links `bin/NAME -> program` for each NAME in the output of the command `list`, which runs in the
    image.
    """

    model_config = ConfigDict(extra="forbid")

    program: str
    list: list[str]
    into: str = "bin"


class Recipe(BaseModel):
    model_config = ConfigDict(extra="forbid")

    reference: str
    debian: str = "bookworm"
    packages: list[str]
    keep: list[str] = Field(default_factory=list)
    """Paths to keep. An empty list keeps all."""
    drop: list[str] = Field(default_factory=list)
    """Paths (globs) to delete."""
    directories: list[str] = Field(default_factory=list)
    files: dict[str, str] = Field(default_factory=dict)
    links: Links | None = None
    bytecode: str = ""
    """Directory with Python sources to compile. A container cannot store bytecode and would compile at each start."""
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
        return config_digest(self.archive)


def ensure(environment: Environment, optional: Iterable[str] = ()) -> list[Image]:
    """Returns the images of every cluster and the `optional` ones. Builds those whose archive does not exist."""
    images = []
    for file in (*sorted(RECIPES.glob("*.yaml")), *(RECIPES / "optional" / f"{name}.yaml" for name in optional)):
        recipe = load_recipe(file)
        name = file.stem
        inputs = [file.read_bytes()]
        if recipe.wheels:
            inputs.append(f"{environment.dependencies_hash} {environment.project_hash}".encode())
        digest = hashlib.sha256(b"\0".join(inputs)).hexdigest()[:12]
        reference = recipe.reference.replace("{hash}", digest)
        archive = SHIPPED / f"{name}-{digest}{FORMAT}.tar"
        if not archive.exists():
            _build(recipe, reference, archive, environment)
            for old in SHIPPED.glob(f"{name}-*.tar"):
                if old != archive:
                    old.unlink()
        images.append(Image(name, reference, archive, manifest_digest(archive)))
    return images


def load_recipe(file: Path) -> Recipe:
    try:
        return Recipe.model_validate(yaml_limits.load(file.read_text()))
    except (ValidationError, yaml.YAMLError) as error:
        raise SpecError(f"{file}: {error}") from error


def _build(recipe: Recipe, reference: str, archive: Path, environment: Environment) -> None:
    cache = CACHE_DIR / "images"
    work = cache / f"{archive.stem}.building"
    shutil.rmtree(work, ignore_errors=True)
    work.mkdir(parents=True)
    SHIPPED.mkdir(parents=True, exist_ok=True)
    try:
        base_key = _hash_inputs(
            recipe.model_dump_json(exclude={"reference", "entrypoint", "cmd", "env", "user", "wheels", "without"})
        )
        base = _ensure_base(recipe, cache / f"base-{base_key}")
        layers = [make_layer(base, cache / f"layer-{base_key}.tar.gz")]
        if recipe.wheels:
            layers += _wheel_layers(recipe, environment, cache, work)
        config = ImageConfig(entrypoint=recipe.entrypoint, cmd=recipe.cmd, env=recipe.env, user=recipe.user)
        write_archive(archive, reference, layers, config)
    finally:
        shutil.rmtree(work, ignore_errors=True)


def _hash_inputs(*inputs: str) -> str:
    return hashlib.sha256("\0".join(inputs).encode()).hexdigest()[:12]


def _ensure_base(recipe: Recipe, base: Path) -> Path:
    """Returns the directory tree with the recipe's packages. It is cached for further images with the same packages."""
    if base.exists():
        return base
    require_root("building the container images (mmdebstrap)")
    extracted, kept = base.with_suffix(".extracted"), base.with_suffix(".kept")
    for leftover in (extracted, kept):
        shutil.rmtree(leftover, ignore_errors=True)
    run_alone(
        [
            *(
                "mmdebstrap",
                "--quiet",
                "--variant=extract",
                "--mode=root",
                "--hook-dir=/usr/share/mmdebstrap/hooks/merged-usr",
            ),
            f"--include={','.join(recipe.packages)}",
            *(recipe.debian, extracted),
        ],
        timeout_s=600,
    )
    if recipe.keep:
        for path in recipe.keep:
            (kept / path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(extracted / path, kept / path)
        shutil.rmtree(extracted)
    else:
        extracted.rename(kept)
    _adjust_tree(recipe, kept)
    kept.rename(base)
    return base


def _adjust_tree(recipe: Recipe, tree: Path) -> None:
    for pattern in recipe.drop:
        for dropped in sorted(tree.glob(pattern)):
            if dropped.is_dir() and not dropped.is_symlink():
                shutil.rmtree(dropped)
            else:
                dropped.unlink()
    for directory in recipe.directories:
        (tree / directory).mkdir(parents=True, exist_ok=True)
    if "tmp" in recipe.directories:
        (tree / "tmp").chmod(0o1777)
    for name, text in recipe.files.items():
        (tree / name).parent.mkdir(parents=True, exist_ok=True)
        (tree / name).write_text(text)
        (tree / name).chmod(0o755 if text.startswith("#!") else 0o644)
    if recipe.bytecode:
        run(
            [
                "chroot",
                tree,
                "python3",
                "-m",
                "compileall",
                "-q",
                "--invalidation-mode=unchecked-hash",
                f"/{recipe.bytecode}",
            ],
            timeout_s=300,
        )
    if recipe.links is not None:
        into = tree / recipe.links.into
        into.mkdir(parents=True, exist_ok=True)
        for name in run(["chroot", tree, *recipe.links.list]).split():
            if not (into / name).exists():
                (into / name).symlink_to(recipe.links.program)


def _wheel_layers(recipe: Recipe, environment: Environment, cache: Path, work: Path) -> list[Layer]:
    """Returns two layers, the dependencies and the project, so that a change of our source changes only the small
    one.
    """
    project, dependencies = environment.trees
    key = _hash_inputs(environment.dependencies_hash, *recipe.without)
    without = [f"{environment.site[1:]}/{pattern}" for pattern in recipe.without]
    return [
        make_layer(dependencies, cache / f"layer-{key}.tar.gz", without),
        make_layer(project, work / "project.tar.gz", without),
    ]
