"""Lists the user's files from which a deployment reads."""

import os
from collections.abc import Iterator
from pathlib import Path

from k8sfromscratch.provisioning.manifests.kustomizations import list_parts
from k8sfromscratch.provisioning.manifests.releases import list_files
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.composition.path_fields import list_inputs
from k8sfromscratch.provisioning.paths import paths_relative_to, resolve_path


def list_input_files(file: ClusterFile) -> list[Path]:
    """Returns the sorted, absolute paths of the cluster file, of the files that it extends, and of those that they name.

    Directories and kustomizations stand for their files. The files that only lead to the machines, such as SSH keys,
    are no inputs (`path_fields.OTHERS`). Raises ProvisioningError if a kustomization cannot be read.
    """
    with paths_relative_to(*file.directories):
        named = [resolve_path(text, allows_variables=True) for text in list_inputs(file.values)]
    found = (inner for path in (file.original, *file.bases, *named) for inner in _expand(path))
    return sorted({path.resolve() for path in found})


def _expand(path: Path) -> Iterator[Path]:
    if os.path.isdir(path):
        yield from list_parts(path).files or list_files(path)
    elif os.path.isfile(path):
        yield path
