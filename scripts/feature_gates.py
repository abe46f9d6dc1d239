"""Prints the feature gates of a release and their defaults: api/feature_gates.txt.

    python scripts/feature_gates.py KUBERNETES RELEASE > k8sfromscratch/api/feature_gates.txt

KUBERNETES is the folder of Kubernetes' repository, RELEASE is like 1.37.
"""

import sys
from pathlib import Path

from disabled_fields import gate_defaults

GROUPS = {"AllAlpha": False, "AllBeta": False}
"""Gates that set all others of a stage. No table in the source contains them."""


def main(repository: Path, release: str) -> None:
    gates = dict(GROUPS)
    for folder in (repository / "pkg/features", *repository.glob("staging/src/k8s.io/*/**/features")):
        for path in folder.glob("*.go"):
            gates |= gate_defaults(path.read_text(), tuple(map(int, release.split("."))))
    for name, is_on in sorted(gates.items()):
        print(name, "on" if is_on else "off")


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
