"""Installs Debian packages from the machine's package sources, or from a bundle."""

from collections.abc import Sequence

from pyinfra.api import FileUploadCommand
from pyinfra.context import host
from pyinfra.facts.deb import DebPackages
from pyinfra.operations import apt

from k8sfromscratch.provisioning.artifacts.bundle import BundledSystem
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.files import PUBLIC, File
from k8sfromscratch.provisioning.operations.decorators import Commands, machine_operation
from k8sfromscratch.provisioning.operations.facts import Packages, read_fact
from k8sfromscratch.provisioning.operations.files import Steps

APT_LOCK_S = 120
"""Time to wait for another program or an interrupted deployment that still installs packages."""
REPLACEMENTS = {"containerd": "containerd.io", "runc": "containerd.io"}
"""Docker's own package has the same programs, and conflicts with Debian's packages."""
REPOSITORY = "/var/lib/k8sfromscratch-packages"
"""Contains the packages of a bundle during their installation."""

FINISH_DPKG = (
    '[ -z "$(ls /var/lib/dpkg/updates)" ] || DEBIAN_FRONTEND=noninteractive dpkg --force-confold --configure -a || true'
)
"""apt refuses to work after an interrupted dpkg. This command fails if dpkg still runs, and apt then waits for it."""
UPDATE = (
    f"for try in $(seq {APT_LOCK_S}); do text=$(LC_ALL=C apt-get -qq update 2>&1) && break;"
    ' case $text in (*"Could not get lock"*) sleep 1;; (*) break;; esac; done; echo "$text" >&2'
)
"""Unlike pyinfra's `apt.update`, it waits for the lock of the lists, and succeeds if one of the owner's sources is
broken. If we need that source, the installation fails.
"""
_ONLY_REPOSITORY = (
    f"-o Dir::Etc::SourceList={REPOSITORY}/sources.list -o Dir::Etc::SourceParts=- -o Dir::State::Lists={REPOSITORY}/lists"
    " -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache="
)


@machine_operation(lambda *wanted: {Packages: [*wanted, *REPLACEMENTS.values()]})
def packages(machine: Machine, *wanted: str) -> Commands:
    """Installs the packages that are missing, and never removes one. It updates apt's lists only if one is missing."""
    installed = read_fact(machine, Packages, [*wanted, *REPLACEMENTS.values()])
    missing = [package for package in wanted if package not in installed and REPLACEMENTS.get(package) not in installed]
    for package in missing:
        machine.announce("install", package, "package")
    if not missing:
        return
    yield FINISH_DPKG
    options = f"-qq --no-remove -o DPkg::Lock::Timeout={APT_LOCK_S}"
    if bundled := machine.bundled:
        yield from _upload(bundled, missing)
        yield from apt.packages._inner(missing, no_recommends=True, extra_install_args=f"{_ONLY_REPOSITORY} {options}")
        yield f"rm -r {REPOSITORY}"
    else:
        yield UPDATE
        yield from apt.packages._inner(missing, no_recommends=True, extra_install_args=options)


def _upload(bundled: BundledSystem, names: Sequence[str]) -> Commands:
    """Creates a repository with the packages that the machine may need. apt decides which of them it installs."""
    files, index = bundled.select_packages(names, host.get_fact(DebPackages))
    yield Steps(f"rm -rf {REPOSITORY}", f"mkdir -p {REPOSITORY}/lists/partial")
    for file in files:
        yield FileUploadCommand(str(file), f"{REPOSITORY}/{file.name}")
    # The host that wrote the bundle has checked Debian's signatures.
    source = File(f"{REPOSITORY}/sources.list", f"deb [trusted=yes] file:{REPOSITORY} ./\n", PUBLIC)
    yield Steps(f"apt-get -qq {_ONLY_REPOSITORY} update", files=[source, File(f"{REPOSITORY}/Packages", index, PUBLIC)])
