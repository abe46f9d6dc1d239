"""Prints the fields that a server drops because their feature gate is off by default: api/disabled_fields.txt.

    python scripts/disabled_fields.py KUBERNETES RELEASE > k8sfromscratch/api/disabled_fields.txt

KUBERNETES is the folder of Kubernetes' repository, RELEASE is like 1.37. A line contains the field and its gate.

The gate of a field is in the comment above it (`+featureGate=NAME`); `pkg/features` contains the gates' defaults. A gate
that is missing there belongs to a finished feature.
"""

import re
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path

_GATE = re.compile(r"^\t(?:\w+\.)?(\w+): \{\n(.*?)^\t\}", re.MULTILINE | re.DOTALL)
_DEFAULT = re.compile(r'MustParse\("(\d+)\.(\d+)"\), Default: (true|false)')
_STRUCT = re.compile(r"^type (\w+) struct")
_MARKER = re.compile(r"^\s*// \+featureGate=([\w,]+)")
_FIELD = re.compile(r'json:"(\w+)')

_UNMARKED: Mapping[str, str] = {
    "authentication.v1.TokenRequestSpec.attestations": "APIServerWebhookAuthenticationToken",
    "core.v1.Lifecycle.stopSignal": "ContainerStopSignals",
    "core.v1.VolumeMountStatus.volumeStatus": "ImageVolumeWithDigest",
}
"""Fields with a gate but without the comment."""
_NOT_DROPPED = frozenset({"core.v1.PodLogOptions.stream", "core.v1.TypedObjectReference.namespace"})
"""Fields that the server handles in another way: it rejects the first and drops the object around the second."""


def main(repository: Path, release: str) -> None:
    features = (repository / "pkg/features/kube_features.go").read_text()
    enabled = dict(gate_defaults(features, tuple(map(int, release.split(".")))))
    gates = dict(_marked(repository / "staging/src/k8s.io/api")) | _UNMARKED
    for field in sorted(gates.keys() - _NOT_DROPPED):
        if not all(enabled.get(gate, True) for gate in gates[field].split(",")):
            print(field, gates[field])


def gate_defaults(source: str, release: tuple[int, ...]) -> Iterator[tuple[str, bool]]:
    """Each gate with its default in that release: the last entry that is not newer."""
    for name, entries in _GATE.findall(source):
        known = [value for major, minor, value in _DEFAULT.findall(entries) if (int(major), int(minor)) <= release]
        yield name, bool(known) and known[-1] == "true"


def _marked(api: Path) -> Iterator[tuple[str, str]]:
    for path in sorted(api.glob("*/v*/types.go")):
        if not re.fullmatch(r"v\d+", path.parent.name):
            continue
        struct = gate = ""
        for line in path.read_text().splitlines():
            if match := _STRUCT.match(line):
                struct = match[1]
            elif match := _MARKER.match(line):
                gate = match[1]
            elif not line.lstrip().startswith("//"):
                if gate and (match := _FIELD.search(line)):
                    yield f"{path.parent.parent.name}.{path.parent.name}.{struct}.{match[1]}", gate
                gate = ""


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
