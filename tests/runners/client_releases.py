"""Runs the tests of clients with other releases than those of the development environment.

    python -m tests.runners.client_releases kubernetes==33.* helm==4 [options of pytest]

The release of a Python library is installed into a temporary folder that precedes the installed one on the path. Helm
comes from a package that `tests.support.programs.clients` pins. The variable KFS_KUBECTL selects releases of kubectl.
"""

import os
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from k8sfromscratch.provisioning.paths import ROOT
from tests.support.programs.clients import ensure_helm

TESTS = {
    "kubernetes": "tests/real/cluster/client_libraries/test_python_client.py",
    "kubernetes-asyncio": "tests/real/cluster/client_libraries/test_asyncio_client.py",
    "kopf": "tests/real/cluster/client_libraries/test_kopf_operator.py",
    "helm": "tests/real/cluster/client_libraries/test_helm.py",
}
RELEASES = (
    "kubernetes==33.*",
    "kubernetes==35.*",
    "kubernetes==37.*",
    "kubernetes-asyncio==37.*",
    "kopf==1.45.*",
    "helm==3",
    "helm==4",
)
"""The releases that `make soak` tests."""


def build_environment(requirement: str, folder: Path) -> dict[str, str]:
    """Installs the release below the folder. Returns the environment variables with which programs use it."""
    name, _, release = requirement.partition("==")
    if name == "helm":
        (folder / "helm").symlink_to(ensure_helm(release))
        return {"PATH": f"{folder}{os.pathsep}{os.environ['PATH']}"}
    command = (sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check")
    subprocess.run([*command, f"--target={folder}", requirement], check=True)
    return {"PYTHONPATH": str(folder)}


def _test(requirement: str, options: Sequence[str]) -> int:
    print(f"== {requirement}", flush=True)
    with tempfile.TemporaryDirectory(prefix="kfs-client-") as folder:
        environment: Mapping[str, str] = {**os.environ, **build_environment(requirement, Path(folder))}
        tests = TESTS[requirement.partition("==")[0]]
        command = [sys.executable, "-m", "pytest", tests, *options]
        return subprocess.run(command, cwd=ROOT, env=environment, check=False).returncode


def main(argv: Sequence[str]) -> int:
    """Returns the highest exit code of pytest."""
    requirements = [word for word in argv if word.partition("==")[0] in TESTS]
    options = [word for word in argv if word not in requirements]
    return max([_test(requirement, options) for requirement in requirements or RELEASES])


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
