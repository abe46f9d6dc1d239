"""`kfs cluster bundle`: writes one file with all that `apply` would download, for networks without internet access.

It reads no machine, and packs only `manifests` as the cluster file has it. It includes the programs and images of all
other settings, so that the user can change them later without a new bundle.
"""

import argparse
import sys
import tempfile
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from fnmatch import fnmatchcase
from functools import partial
from pathlib import Path

from k8sfromscratch.core.images.names import parse_image_name
from k8sfromscratch.native_runtime.image_archive import ArchivedImage
from k8sfromscratch.provisioning.artifacts import build
from k8sfromscratch.provisioning.artifacts.bundle import BundledSystem, is_bundle, write_bundle
from k8sfromscratch.provisioning.artifacts.images import RECIPES, Image, load_recipe
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands import bundle_manifests, selection
from k8sfromscratch.provisioning.errors import CommandFailed, ProvisioningError, SpecError
from k8sfromscratch.provisioning.images.sources import find_images
from k8sfromscratch.provisioning.images.transfer import write_images


def run(arguments: argparse.Namespace) -> int:
    output: Path = arguments.output
    if output.is_dir() or not output.parent.is_dir():
        raise SpecError(f"{output} is not a file in an existing directory", code=Code.OUTPUT_PATH_UNUSABLE)
    if output.exists() and not is_bundle(output):
        raise SpecError(
            f"{output} exists and is no bundle: name a new file to write. -f selects the cluster file",
            code=Code.OUTPUT_PATH_UNUSABLE,
        )
    architectures = sorted(set(arguments.architecture or ["amd64"]))
    with tempfile.TemporaryDirectory(dir=output.parent) as folder:
        downloads, images = collect_user_files(arguments, architectures, Path(folder).absolute())
        contents = [_collect_system(architecture, images[architecture]) for architecture in architectures]
        write_bundle(output, [replace(system, downloads=downloads) for system in contents])
    systems = {system.name: {"images": [image.reference for image in system.artifacts.images]} for system in contents}
    if arguments.json:
        selection.print_json({"file": str(output), "size_bytes": output.stat().st_size, "systems": systems})
    else:
        print(f"Wrote {output} ({output.stat().st_size >> 20} MiB) for {', '.join(systems)}. Use it with:\n")
        print(f"    kfs cluster apply --bundle {output}\n")
    return 0


def _collect_system(architecture: str, images: list[Image]) -> BundledSystem:
    print(f"Collecting the files for {architecture}", file=sys.stderr)
    built = build.ensure(architecture, monitoring=True, alerts=True, registry=True, backups=True, is_lab=False)
    # An image of the user's replaces ours of the same name.
    by_reference = {image.reference: image for image in (*built.images, *images)}
    return BundledSystem(replace(built, images=tuple(by_reference.values())))


def collect_user_files(
    arguments: argparse.Namespace, architectures: list[str], folder: Path
) -> tuple[list[Path], dict[str, list[Image]]]:
    """Returns the downloads of `manifests`, and the user's images by architecture. Raises ProvisioningError."""
    fields = bundle_manifests.read_fields(arguments.file)
    downloads, named = bundle_manifests.collect_entries(fields.manifests, folder)
    images: dict[str, list[Image]] = {architecture: [] for architecture in architectures}
    for name in arguments.image:
        _add_images(images, folder, partial(find_images, [name], folder))
    present = {load_recipe(file).reference for file in RECIPES.glob("*.yaml")}
    present |= {image.reference for collected in images.values() for image in collected}
    for reference, is_always_pulled in named.items():
        if any(_is_named(reference, pattern) for pattern in arguments.skip_image):
            continue
        if "@" in reference and fields.runtime == "docker":
            raise SpecError(f"Docker cannot load {reference} by its digest: name a tag, or use --skip-image")
        if is_always_pulled:
            bundle_manifests.warn(
                f"a pod asks the registry for {reference} at each start: set `imagePullPolicy: IfNotPresent`"
            )
        if reference not in present:
            _add_images(images, folder, partial(_pull, reference, folder))
    return downloads, images


def _pull(reference: str, folder: Path, architecture: str) -> list[ArchivedImage]:
    bundle_manifests.pull_image(reference, architecture, archive := folder / "pulled.tar")
    return find_images([str(archive)], folder, architecture, reference)


def _add_images(images: dict[str, list[Image]], folder: Path, find: Callable[[str], list[ArchivedImage]]) -> None:
    """Adds what `find` returns for each architecture, each image in its own archive. It must find one for at least one."""
    problems = []
    for architecture, collected in images.items():
        try:
            found = find(architecture)
        except CommandFailed:
            raise  # the image may exist for this architecture
        except ProvisioningError as error:
            problems.append(error)
            continue
        for image in found:
            archive = folder / f"image-{architecture}-{len(collected)}.tar"
            with archive.open("wb") as stream:
                write_images(stream, [image], image.layers, lambda count: None)
            collected.append(Image("user", image.reference, archive, image.manifest.digest))
    if len(problems) == len(images):
        raise problems[0]
    for problem in problems:
        bundle_manifests.warn(str(problem))


def _is_named(reference: str, pattern: str) -> bool:
    """The pattern can also be the name as a manifest has it, such as `busybox`."""
    with suppress(ValueError):
        pattern = str(parse_image_name(pattern)) if "*" not in pattern else pattern
    return fnmatchcase(reference, pattern)
