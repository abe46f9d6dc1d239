"""What a bundle needs for the setting `manifests`: the downloads of its entries, and the images that they name.

The images include those of the hooks of charts. An image that only a flag or a variable names is not found, and neither
is one that a chart names after it has read the cluster. If a download is missing from the bundle, `apply` reports that
and tries to download it. The kubelet never deletes the images of a bundle.
"""

import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from pydantic import ConfigDict

from k8sfromscratch.core.images.names import parse_image_name
from k8sfromscratch.machine_tool.api import Object
from k8sfromscratch.provisioning.commands import sources
from k8sfromscratch.provisioning.errors import CommandFailed, ProvisioningError
from k8sfromscratch.provisioning.manifests import downloads
from k8sfromscratch.provisioning.model.sections.manifests import Source, Sources
from k8sfromscratch.provisioning.model.sections.section import Section
from k8sfromscratch.provisioning.model.state_directory import FILE_NAME, find_default_file
from k8sfromscratch.provisioning.plan import hide_secrets
from k8sfromscratch.provisioning.shell import attempt, is_installed

PULL_TIMEOUT_S = 3600


class BundledFields(Section):
    """The other fields may name files that this host lacks, such as SSH keys and the bundle itself."""

    model_config = ConfigDict(extra="ignore")

    manifests: Sources = []
    runtime: str = ""


def read_fields(path: Path | None) -> BundledFields:
    """Reads the named cluster file, or the default one if it exists. Raises SpecError."""
    if path is None and not find_default_file().exists():
        print(f"There is no {FILE_NAME} here, so the bundle gets no manifests", file=sys.stderr)
        return BundledFields()
    file = sources.read(path)
    sources.refuse_unknown_fields(file)
    return file.parse(BundledFields, [file.original.parent])


def collect_entries(entries: Sequence[Source], folder: Path) -> tuple[list[Path], dict[str, bool]]:
    """Returns the downloads, and for the complete name of each image whether a pod always pulls it. Raises ProvisioningError."""
    files: list[Path] = []
    objects: list[Object] = []
    for entry in entries:
        try:
            local = entry
            if name := downloads.name_download(entry):
                print(f"Downloading {hide_secrets(entry.location)}", file=sys.stderr)
                downloads.download(entry, folder / name)
                files.append(folder / name)
                local = downloads.use_download(entry, folder / name)
            objects += downloads.render_entry(local, objects)
        except ProvisioningError as error:
            raise ProvisioningError(f"manifests: {entry.location}: {error}") from error
    images: dict[str, bool] = {}
    for text, policy in dict.fromkeys(downloads.list_images(objects)):
        try:
            image = parse_image_name(text)
        except ValueError:  # for example a pattern in a policy
            warn(f"{text!r} in the manifests is no name of an image, so the bundle lacks it")
            continue
        # Runtimes ignore a tag beside a digest, and skopeo refuses it.
        reference = str(replace(image, tag="") if image.digest else image)
        images[reference] = images.get(reference) or policy == "Always" or (not policy and image.tag == "latest")
    return files, images


def warn(text: str) -> None:
    print(f"kfs: warning: {text}", file=sys.stderr)


def pull_image(reference: str, architecture: str, archive: Path) -> None:
    """Writes an OCI archive without a name. skopeo needs no daemon, and knows the user's logins.

    Raises CommandFailed if the download fails, and another ProvisioningError if the image lacks the architecture.
    """
    remedy = f"pass its archive with --image, or leave it out with --skip-image {reference}"
    if not is_installed("skopeo"):
        raise ProvisioningError(
            f"the manifests name the image {reference}: install skopeo, which downloads it, {remedy}"
        )
    print(f"Downloading {reference} for {architecture}", file=sys.stderr)
    platform = ("--override-os=linux", f"--override-arch={architecture}")
    copy = ("copy", "--quiet", "--remove-signatures", f"docker://{reference}", f"oci-archive:{archive.name}")
    done = attempt(["skopeo", *platform, *copy], cwd=archive.parent, timeout_s=PULL_TIMEOUT_S)
    if done.returncode != 0:
        kind = ProvisioningError if "no image found in" in done.stderr else CommandFailed
        raise kind(f"the image {reference} cannot be downloaded ({done.stderr.strip()}): {remedy}")
