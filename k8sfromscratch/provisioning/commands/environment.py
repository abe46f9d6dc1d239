"""Detects a Python environment that lacks packages of the provisioner, and names the command that installs them."""

import sys
from collections.abc import Iterable
from importlib.util import find_spec
from pathlib import Path

from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.providers.traits import PROVIDERS

IS_OF_CHECKOUT = Path(sys.prefix) == ROOT / ".venv"
"""Whether `make` manages this environment. `git pull` changes its code, but not its packages."""


def require_provisioner() -> None:
    """Raises ModuleNotFoundError without the extra `provisioner`, or if the checkout needs other packages by now."""
    if find_spec("pyinfra") is None:
        raise ModuleNotFoundError(name="pyinfra")
    if IS_OF_CHECKOUT and not _is_installed_after(ROOT / "pyproject.toml"):
        import tomllib

        project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
        require_packages([*project["dependencies"], *project["optional-dependencies"]["provisioner"]])


def _is_installed_after(file: Path) -> bool:
    """Returns whether `make` has installed the packages since the file's last change. To read their versions is slow."""
    mark = ROOT / ".venv" / "has-provisioner"
    return mark.exists() and mark.stat().st_mtime_ns > file.stat().st_mtime_ns


def require_packages(requirements: Iterable[str]) -> None:
    """Raises ModuleNotFoundError, with a requirement such as `rich>=13` as its name, if no package satisfies it."""
    from importlib import metadata

    from packaging.requirements import Requirement  # `kfs cluster --help` works without the extra

    for requirement in map(Requirement, requirements):
        installed = [package.version for package in metadata.distributions(name=requirement.name)]
        if not any(requirement.specifier.filter(installed)):
            raise ModuleNotFoundError(name=str(requirement))


def describe_missing_package(name: str) -> str:
    # A provider's library has the provider's name, and so has its extra.
    extra = name if name in PROVIDERS else "provisioner"
    if IS_OF_CHECKOUT and extra == "provisioner":
        command = f"make -C {ROOT} tools"
    elif find_spec("pip"):
        command = f"{sys.executable} -m pip install 'k8sfromscratch[{extra}]'"
    else:
        command = f"uv pip install --python {sys.executable} 'k8sfromscratch[{extra}]'"
    return f"this command needs the Python package {name}. Install it with: {command}"
