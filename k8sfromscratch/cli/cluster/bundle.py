"""`kfs cluster bundle`: writes one file with all that `apply` would download, for networks without internet access.

It reads no cluster file and no machine. It includes the packages and images of all settings, so that the user can change
the cluster file later without a new bundle.
"""

import argparse
import sys
import tempfile
from dataclasses import replace
from pathlib import Path

from k8sfromscratch.cli.cluster import selection
from k8sfromscratch.cli.image_transfer.sources import find_images
from k8sfromscratch.cli.image_transfer.transfer import write_images
from k8sfromscratch.provisioning.artifacts import build
from k8sfromscratch.provisioning.artifacts.bundle import BundledSystem, write_bundle
from k8sfromscratch.provisioning.artifacts.debian import Archive
from k8sfromscratch.provisioning.artifacts.images import Image
from k8sfromscratch.provisioning.errors import LabError, SpecError
from k8sfromscratch.provisioning.system import PYTHONS, SUITES, list_all_packages


def run(arguments: argparse.Namespace) -> int:
    output: Path = arguments.output
    if output.is_dir() or not output.parent.is_dir():
        raise SpecError(f"{output} is not a file in an existing directory")
    architectures = sorted(set(arguments.architecture or ["amd64"]))
    with tempfile.TemporaryDirectory(dir=output.parent) as folder:
        images = _collect_images(arguments.image, architectures, Path(folder))
        contents = [
            _collect_system(version, architecture, images[architecture], arguments.package)
            for version in sorted(set(arguments.debian or SUITES))
            for architecture in architectures
        ]
        write_bundle(output, contents)
    systems = {
        each.name: {
            "packages": len(each.packages),
            "images": [image.reference for image in each.artifacts.images],
        }
        for each in contents
    }
    if arguments.json:
        selection.print_json({"file": str(output), "size_bytes": output.stat().st_size, "systems": systems})
    else:
        print(f"Wrote {output} ({output.stat().st_size >> 20} MiB) for {', '.join(systems)}. Use it with:\n")
        print(f"    kfs cluster apply --bundle {output}\n")
    return 0


def _collect_system(version: str, architecture: str, images: list[Image], more_packages: list[str]) -> BundledSystem:
    release = f"debian {version}"
    print(f"Collecting the files for {release} {architecture}", file=sys.stderr)
    archive = Archive(SUITES[version], architecture)
    packages = archive.index.resolve([*list_all_packages(release), *more_packages])
    built = build.ensure(PYTHONS[release], architecture, monitoring=True)
    # An image of the user's, such as busybox:latest, replaces ours.
    by_reference = {image.reference: image for image in (*built.images, *images)}
    files = archive.download_packages(packages)
    return BundledSystem(
        release, replace(built, images=tuple(by_reference.values())), list(zip(packages, files, strict=True))
    )


def _collect_images(names: list[str], architectures: list[str], folder: Path) -> dict[str, list[Image]]:
    """Returns the user's images by architecture, each in its own archive. An image must exist for at least one."""
    images: dict[str, list[Image]] = {architecture: [] for architecture in architectures}
    for name in names:
        problems = []
        for architecture, collected in images.items():
            try:
                found = find_images([name], folder, architecture)
            except LabError as error:
                problems.append(error)
                continue
            for image in found:
                archive = folder / f"image-{architecture}-{len(collected)}.tar"
                with archive.open("wb") as stream:
                    write_images(stream, [image], image.layers, lambda count: None)
                collected.append(Image("user", image.reference, archive, image.manifest.digest))
        if len(problems) == len(architectures):
            raise problems[0]
        for problem in problems:
            print(f"kfs: warning: {problem}", file=sys.stderr)
    return images
