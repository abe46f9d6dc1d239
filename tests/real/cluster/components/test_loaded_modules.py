"""The programs that run on every node load no large library that they do not need."""

import subprocess
import sys

import pytest

SMALL = ("numpy", "grpc", "cryptography", "google.protobuf")
UNUSED = {
    "components.kubelet": ("numpy", "lmdb"),
    "embedded.node": ("numpy", "lmdb"),
    "components.etcd": ("numpy", "grpc", "aiohttp"),
    **{f"components.{name}": SMALL for name in ("flannel", "proxy", "local_volumes", "dns", "ingress")},
}
OWN_MODULES_MAX = {"components.kubelet": 390, "embedded.node": 457, "components.etcd": 160}


@pytest.mark.parametrize("package", UNUSED)
def test_a_program_loads_only_what_it_needs(package: str) -> None:
    code = f"import sys; from k8sfromscratch.{package} import __main__, app; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout.split()
    assert {"pydantic", *UNUSED[package]} & {*loaded} == set()
    assert sum(name.startswith("k8sfromscratch") for name in loaded) <= OWN_MODULES_MAX.get(package, 140)
