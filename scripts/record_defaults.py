"""Saves the default roles and bindings of upstream's kube-apiserver, and the names of its admission plugins and gates.

    KFS_UPSTREAM_APISERVER=DIRECTORY/bin/kube-apiserver python scripts/record_defaults.py

`record_answers.py` describes the binary. `tests/support/recorded/data/defaults.json` gets a line for each object.
"""

import re
import subprocess
import tempfile
from pathlib import Path

import orjson

from k8sfromscratch.api.registry import CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, ROLE_BINDINGS, ROLES
from tests.support.recorded.corpus import Step
from tests.support.recorded.generated import RECORDED, without_volatile
from tests.support.recorded.upstream import find_apiserver, run_upstream, send


def main() -> None:
    usage = subprocess.run([find_apiserver(), "--help"], capture_output=True, text=True, check=True).stdout
    [plugins] = set(re.findall(r"Comma-delimited list of admission plugins: ([\w, ]+)\.", usage))
    names = {"plugins": plugins.split(", "), "gates": re.findall(r"kube:(\w+)=true\|false", usage)}
    objects = []
    with tempfile.TemporaryDirectory() as directory, run_upstream(Path(directory)) as port:
        for resource in (CLUSTER_ROLES, CLUSTER_ROLE_BINDINGS, ROLES, ROLE_BINDINGS):
            items = orjson.loads(send(port, Step("", "GET", resource.path()).request({}))[2])["items"]
            objects += [orjson.dumps({"kind": resource.kind, **without_volatile(item)}) for item in items]
    (RECORDED / "defaults.json").write_bytes(
        orjson.dumps(names)[:-1] + b',\n"policy": [\n' + b",\n".join(objects) + b"\n]}\n"
    )


if __name__ == "__main__":
    main()
