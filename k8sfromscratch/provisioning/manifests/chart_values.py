"""Passes the values of a chart to helm. Secrets go through its standard input, so they reach no file and no argument."""

import re
from functools import reduce
from pathlib import Path
from typing import Any

from k8sfromscratch.api.encoding import yaml_body, yaml_text
from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.provisioning import sops
from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.model.sections.manifests import Source, is_url


def build_values_flags(source: Source) -> list[str]:
    """helm then reads the result of `dump_values` from its standard input."""
    files = [] if _has_encrypted_files(source) else source.values_files
    return [*(f"--values={file}" for file in files), "--values=-"]


def dump_values(source: Source) -> str:
    """Returns `source.values` as YAML. Helm would refuse JSON's escapes for characters such as emoji.

    helm has only one standard input. So if a file is encrypted, the result also has the values of all files.
    """
    files = source.values_files if _has_encrypted_files(source) else []
    layers = [*(values for file in files for values in _read_documents(Path(file))), source.values]
    return yaml_text.to_yaml(reduce(_merge, layers, {})).decode()


def check_values(source: Source) -> None:
    """Raises ProvisioningError if a file cannot be decrypted, or if helm would install an encrypted value as it is."""
    dump_values(source)
    for file in filter(_has_token, map(Path, source.values_files)):
        if not sops.is_encrypted(file):
            raise CommandFailed(f"{file} has encrypted values, but lacks the section `sops`: restore the file")
    if not (source.repository or is_url(source.chart)):
        chart = Path(source.chart)
        for pattern in ("**/values.yaml", "**/templates/**/*"):
            for file in filter(sops.is_encrypted, sorted(chart.glob(pattern))):
                raise CommandFailed(
                    f"{file} is encrypted, but helm reads it itself: move the secrets to another file, and list that"
                    " in `values_files`"
                )


def _has_token(file: Path) -> bool:
    try:
        values = yaml_body.parse(file.read_bytes())[0]
    except (BadRequest, OSError):
        return False  # helm reports it
    return sops.find_token(values) is not None and not sops.has_inner_document(values)


def _has_encrypted_files(source: Source) -> bool:
    return any(sops.is_encrypted(Path(file)) for file in source.values_files)


def _read_documents(file: Path) -> list[dict[str, Any]]:
    try:
        text = sops.read_text(file, ("values",))
        documents = [yaml_body.parse(part.encode())[0] for part in re.split(r"(?m)^(?=---(?:\s|$))", text)]
    except (BadRequest, ValueError) as error:
        raise CommandFailed(f"{file}: {error}") from None
    if not all(isinstance(document, dict | None) for document in documents):
        raise CommandFailed(f"{file} must contain a mapping of values")
    return list(filter(None, documents))


def _merge(earlier: Any, later: Any) -> Any:
    """Merges as helm merges its files. `null` stays, because it removes a default of the chart."""
    if not isinstance(earlier, dict) or not isinstance(later, dict):
        return later
    return earlier | {key: _merge(earlier.get(key), value) for key, value in later.items()}
