"""The control host installs only the extra `provisioner`, so the provisioner must not import the packages of the extra `node`."""

import subprocess
import sys

PROGRAM = """
import importlib, pkgutil, sys
sys.modules.update(grpc=None, libvirt=None)
for package in ("k8sfromscratch.roles", "k8sfromscratch.provisioning"):
    for found in pkgutil.walk_packages(importlib.import_module(package).__path__, package + "."):
        # pyinfra executes the scripts in `files`, and Docker's library is an extra of its own.
        if not {"files", "docker"} & {*found.name.split(".")[:-1]}:
            importlib.import_module(found.name)
"""


def test_roles_and_commands_load() -> None:
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
