"""The programs that run on every node load no large library that they do not need."""

import subprocess
import sys

import pytest

UNUSED = {
    "kubelet": ("numpy", "pyroute2", "lmdb"),
    "flannel": ("numpy", "grpc", "cryptography", "google.protobuf"),
    "proxy": ("numpy", "grpc", "cryptography", "google.protobuf", "pyroute2"),
    "local_volumes": ("numpy", "grpc", "cryptography", "google.protobuf", "pyroute2"),
}


@pytest.mark.parametrize("component", UNUSED)
def test_a_program_loads_only_what_it_needs(component: str) -> None:
    code = f"import sys, k8sfromscratch.components.{component}.app; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout.split()
    assert {*UNUSED[component]} & {*loaded} == set()
