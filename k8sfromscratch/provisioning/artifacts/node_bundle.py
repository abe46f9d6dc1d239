"""Builds the node bundle: the programs that a machine needs, from Debian's signed packages. It runs on any Linux.

    images/node/NAME.yaml ─► Debian's packages ─► the files to keep, with their libraries ─► `relocation` ─► a layer

A machine unpacks a layer as /opt/k8sfromscratch.layers/NAME-HASH. The hash covers the recipe and the exact versions,
so a running program keeps its files during an upgrade. The cache remembers the layer of each recipe: a deployment needs
no mirror then, and only `update` or a new recipe brings newer packages.
"""

import hashlib
import json
import tarfile
from collections.abc import Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path

from isal import igzip
from pydantic import BaseModel, ConfigDict, TypeAdapter

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.linux.durable_files import new_directory, new_file
from k8sfromscratch.machine_tool.layout import LAYER_CERTIFICATES, LAYER_CONTENTS, LAYER_STAMP, LAYERS
from k8sfromscratch.machine_tool.packages import DebianPackage
from k8sfromscratch.provisioning.artifacts import debian_lock, layers, relocation
from k8sfromscratch.provisioning.artifacts.bytecode import OPTIONS, add_bytecode, find_compiler
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.artifacts.debian import SUITE, Archive, open_archive
from k8sfromscratch.provisioning.artifacts.tree import Tree, make_file, make_link
from k8sfromscratch.provisioning.artifacts.wheelhouse import MACHINES
from k8sfromscratch.provisioning.long_steps import track
from k8sfromscratch.provisioning.paths import CACHE_DIR, PACKAGE, SHIPPED

RECIPES = PACKAGE / "images" / "node"
DIRECTORY = CACHE_DIR / "node-bundle"


class Recipe(BaseModel):
    """All paths are relative to the layer. Those in `keep` and `drop` are globs."""

    model_config = ConfigDict(extra="forbid")

    packages: list[str]
    keep: list[str]
    drop: list[str] = []
    libraries: list[str] = []
    """Libraries to add, although no file of the layer names them."""
    certificates: str = ""
    """A directory of CA certificates, which become one file."""
    bytecode: str = ""
    """A directory with Python sources to compile."""
    commands: dict[str, str] = {}
    """Links to programs, for directories in PATH."""
    scripts: dict[str, str] = {}
    """Shell scripts. `{root}` is the layer's directory, `{name}` the script's name, and `{triplet}` Debian's name of the
    architecture in library paths.
    """


@dataclass(frozen=True)
class Layer:
    name: str
    """The recipe and a hash, such as `runtime-0123456789abcdef`."""
    archive: Path
    packages: tuple[str, ...] = ()
    """The URLs of the packages of which it has a file."""
    uncompiled: str = ""
    """The directory whose bytecode the machine must compile, because the control host cannot."""

    @property
    def root(self) -> str:
        """Its directory on a machine."""
        return f"{LAYERS}/{self.name}"

    @property
    def kind(self) -> str:
        return self.name.rpartition("-")[0]


_LAYER = TypeAdapter(Layer)


def ensure(kind: str, architecture: str) -> Layer:
    """Returns the layer that the cache has for a recipe, or builds it. Raises ProvisioningError."""
    with _lock(kind):
        layer = _read_cached(kind, architecture) or _build(kind, open_archive(SUITE, architecture))
        layers.hold([layer.archive])
        return layer


def update() -> Iterator[tuple[str, Layer, Layer]]:
    """Builds each layer of the cache from the mirror's present packages. Yields its architecture, and it before and after."""
    for architecture in MACHINES:
        for recipe in sorted(RECIPES.glob("*.yaml")):
            with _lock(recipe.stem):
                if earlier := _read_cached(recipe.stem, architecture):
                    yield architecture, earlier, _build(recipe.stem, open_archive(SUITE, architecture))


def unpack(layer: Layer) -> Path:
    """Returns a directory that has the layer at its place below a machine's root. Needs Linux."""
    tree = DIRECTORY / layer.archive.name.removesuffix(".tar.gz")
    with _lock(layer.kind):
        if not tree.exists():
            with new_directory(tree) as fresh, igzip.open(layer.archive) as plain, tarfile.open(fileobj=plain) as tar:
                root = fresh / layer.root[1:]
                tar.extraction_filter = lambda member, _: member  # we have written the archive
                tar.extractall(root)
                (root / LAYER_STAMP).touch()
                for directory in (root, root.parent, root.parent.parent, fresh):
                    directory.chmod(0o755)
            layers.prune(DIRECTORY, [tree], f"{tree.name.rpartition('-')[0]}-*")
        layers.hold([tree])
    return tree


def load_recipe(kind: str) -> Recipe:
    return Recipe.model_validate(yaml_limits.load((RECIPES / f"{kind}.yaml").read_text()))


def select_files(recipe: Recipe, debian: Archive) -> tuple[Tree, list[DebianPackage]]:
    """Returns the recipe's files as Debian has them, and the packages from which they come."""
    extracted = debian.extract(recipe.packages)
    tree = extracted.select(recipe.keep)
    tree.drop(recipe.drop)
    relocation.add_libraries(tree, extracted, f"usr/lib/{_name_triplet(debian.architecture)}", recipe.libraries)
    return tree, debian.list_sources(recipe.packages, tree)


def _lock(kind: str) -> AbstractContextManager[None]:
    """Each recipe has its own lock, so that the layers are built in parallel."""
    return cache_lock(f"node-bundle-{kind}")


def _name_triplet(architecture: str) -> str:
    return f"{MACHINES[architecture]}-linux-gnu"


def _locate_record(kind: str, architecture: str) -> Path:
    inputs = (load_recipe(kind).model_dump_json(), debian_lock.read_lowest(kind), OPTIONS)
    return DIRECTORY / f"{kind}-{architecture}-{hashlib.sha256(repr(inputs).encode()).hexdigest()[:16]}.json"


def _read_cached(kind: str, architecture: str) -> Layer | None:
    """The record has only the archive's name, because the cache can move with its checkout."""
    record = _locate_record(kind, architecture)
    if not record.exists():
        return None
    fields = json.loads(record.read_text())
    layer = _LAYER.validate_python(fields | {"archive": SHIPPED / fields["archive"]})
    return layer if layer.archive.exists() else None


def _build(kind: str, debian: Archive) -> Layer:
    with track(f"Building the nodes' programs: {kind}"):
        return _build_layer(kind, debian)


def _build_layer(kind: str, debian: Archive) -> Layer:
    recipe = load_recipe(kind)
    tree, packages = select_files(recipe, debian)
    debian_lock.require_lowest(packages, debian_lock.read_lowest(kind))
    urls = tuple(debian.build_url(package) for package in packages)
    digest = hashlib.sha256(repr((recipe.model_dump_json(), urls, debian.architecture)).encode()).hexdigest()[:16]
    compiler = find_compiler() if recipe.bytecode else None
    uncompiled = "" if compiler else recipe.bytecode
    prefix = f"layer-{kind}-{debian.architecture}{'-source' if uncompiled else ''}"
    layer = Layer(f"{kind}-{digest}", SHIPPED / f"{prefix}-{digest}.tar.gz", urls, uncompiled)
    if not layer.archive.exists():
        relocation.relocate(tree, layer.root, debian.architecture)
        _add_own_files(tree, recipe, layer.root, debian.architecture)
        if compiler:
            add_bytecode(tree, recipe.bytecode, compiler)
        tree.add(LAYER_CONTENTS, make_file(json.dumps({"date": debian.date, "packages": urls}, indent=1).encode()))
        with new_file(layer.archive) as fresh:
            fresh.write_bytes(igzip.compress(tree.pack(), compresslevel=1, mtime=0))
    with new_file(_locate_record(kind, debian.architecture)) as fresh:
        fresh.write_text(json.dumps(_LAYER.dump_python(layer, mode="json") | {"archive": layer.archive.name}))
    layers.prune_files(layer.archive, f"{prefix}-{'?' * len(digest)}.tar.gz")
    return layer


def _add_own_files(tree: Tree, recipe: Recipe, root: str, architecture: str) -> None:
    if recipe.certificates:
        certificates = tree.select([f"{recipe.certificates}/*"]).entries
        text = b"\n".join(certificates[path].content for path in sorted(certificates))
        tree.drop([recipe.certificates])
        tree.add(LAYER_CERTIFICATES, make_file(text))
    for path, program in recipe.commands.items():
        tree.add(path, make_link(f"../{program}"))
    for path, script in recipe.scripts.items():
        values = {"{root}": root, "{name}": path.rpartition("/")[2], "{triplet}": _name_triplet(architecture)}
        for placeholder, value in values.items():
            script = script.replace(placeholder, value)
        tree.add(path, make_file(f"#!/bin/sh\n{script.rstrip()}\n".encode(), 0o755))
