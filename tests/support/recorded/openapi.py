"""Summarizes the OpenAPI documents of an apiserver. `python -m tests.support.recorded.openapi` records upstream's."""

import hashlib
import json
import tempfile
from pathlib import Path
from typing import Any

from tests.support.recorded.corpus import Step
from tests.support.recorded.upstream import run_upstream, send

RECORDING = Path(__file__).with_name("data") / "openapi.json"


def summarize_operations(document: dict[str, Any]) -> dict[str, str]:
    """Returns a hash of all that a generated client uses, by the name of the operation. `document` has version 2."""

    def describe(parameter: dict[str, Any]) -> str:
        if "$ref" in parameter:
            parameter = document["parameters"][parameter["$ref"].rpartition("/")[2]]
        return str([parameter.get(key) or None for key in ("name", "in", "type", "schema", "required")])

    summary = {}
    for path, item in document["paths"].items():
        for method in item.keys() - {"parameters"}:
            operation = item[method]
            parameters = sorted(map(describe, item.get("parameters", []) + operation.get("parameters", [])))
            results = {code: each["schema"] for code, each in operation["responses"].items() if "schema" in each}
            others = {key: value for key, value in operation.items() if key.startswith(("tags", "x-"))}
            text = json.dumps([method, path, parameters, results, others], sort_keys=True)
            summary[operation["operationId"]] = hashlib.sha256(text.encode()).hexdigest()[:8]
    return summary


def record(v2: dict[str, Any], v3_index: dict[str, Any]) -> None:
    summary = {"documents": sorted(v3_index["paths"]), "operations": summarize_operations(v2)}
    RECORDING.write_text(json.dumps(summary, indent=0, sort_keys=True) + "\n")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder, run_upstream(Path(folder)) as port:
        record(*(json.loads(send(port, Step(name, "GET", f"/openapi/{name}").request({}))[2]) for name in ("v2", "v3")))
