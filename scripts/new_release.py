"""Moves the API to another Kubernetes release: version, schemas, and the tables of fields.

    python scripts/new_release.py KUBERNETES v1.38.0

KUBERNETES is the folder of Kubernetes' repository at the release's tag. The program then prints which kinds and fields
are new in the stable groups. docs/contributing/new_kubernetes_release.md describes the remaining steps.
"""

import re
import subprocess
import sys
from pathlib import Path

import orjson

ROOT = Path(__file__).resolve().parents[1]
_API = ROOT / "k8sfromscratch/api"
_VERSION = re.compile(r'(?<=^KUBERNETES_VERSION = ")v\d+\.\d+\.\d+(?="$)', re.MULTILINE)


def main(repository: Path, version: str) -> None:
    release = version.removeprefix("v").rpartition(".")[0]
    module = ROOT / "k8sfromscratch/__init__.py"
    text = module.read_text()
    previous = _VERSION.search(text)
    if previous is None or not _VERSION.search(f'KUBERNETES_VERSION = "{version}"'):
        raise SystemExit(f"{version} is not a version such as v1.38.0")
    sources = repository / "staging/src/k8s.io"
    protobuf, always_written = _output("protobuf_fields.py", str(sources)), _output("json_fields.py", str(sources))
    disabled = _output("disabled_fields.py", str(repository), release)
    gates = _output("feature_gates.py", str(repository), release)
    old = _fields(previous[0])
    module.write_text(_VERSION.sub(version, text))
    (_API / "protobuf_fields.txt").write_text(protobuf)
    (_API / "json_fields.txt").write_text(always_written)
    (_API / "disabled_fields.txt").write_text(disabled)
    (_API / "feature_gates.txt").write_text(gates)
    subprocess.run(["make", "--no-print-directory", "schemas"], cwd=ROOT, check=True)
    new = _fields(version)
    for name in sorted(new.keys() | old.keys()):
        added, removed = new.get(name, set()) - old.get(name, set()), old.get(name, set()) - new.get(name, set())
        if added or removed:
            print(name, *(f"+{field}" for field in sorted(added)), *(f"-{field}" for field in sorted(removed)))


def _output(tool: str, *arguments: str) -> str:
    command = [sys.executable, str(ROOT / "scripts" / tool), *arguments]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def _fields(version: str) -> dict[str, set[str]]:
    """The fields of each type. An earlier release may have no file of schemas on this machine; then all are new."""
    path = _API / "data" / f"schemas-{version.rpartition('.')[0]}.json"
    if not path.exists():
        return {}
    structures = orjson.loads(path.read_bytes().partition(b"\n")[0])
    return {name.removeprefix("io.k8s."): set(schema.get("properties", ())) for name, schema in structures.items()}


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
