"""The lock of Debian's packages, `images/debian.lock`: the name of a recipe → a source package → its lowest version.

An exact version would fail after some weeks, because Debian's mirrors keep only the latest.
"""

import json
from collections.abc import Iterable, Mapping

from k8sfromscratch.machine_tool.packages import DebianPackage
from k8sfromscratch.provisioning.artifacts.debian_formats import compare_versions
from k8sfromscratch.provisioning.artifacts.mirror import VARIABLE as MIRROR_VARIABLE
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError
from k8sfromscratch.provisioning.paths import PACKAGE

LOCK = PACKAGE / "images" / "debian.lock"


def read_lowest(recipe: str) -> dict[str, str]:
    """Returns the lowest version of each source package of an image or a layer. Raises SpecError."""
    lock = json.loads(LOCK.read_text())
    if recipe not in lock:
        raise SpecError(f"{LOCK} lacks the recipe {recipe}: run `make lock UPGRADE=images`")
    return dict(lock[recipe])


def require_lowest(packages: Iterable[DebianPackage], lowest: Mapping[str, str]) -> None:
    """Raises ProvisioningError if one of the mirror's packages is older than the lock."""
    for package in packages:
        if package.source in lowest and compare_versions(package.source_version, lowest[package.source]) < 0:
            raise ProvisioningError(
                f"the mirror has {package.source} {package.source_version}, but {LOCK} requires"
                f" {lowest[package.source]}: try again later, or set {MIRROR_VARIABLE} to a mirror that is up to date",
                code=Code.MIRROR_OUTDATED,
            )
