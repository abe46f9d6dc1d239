"""Decides whether a machine can store our files where we write them, and whether systemd would run our units as written."""

from collections.abc import Iterator, Sequence
from posixpath import basename, dirname

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.machine_facts import MachineFacts
from k8sfromscratch.provisioning.system import DIRECTORIES

INODES_MIN = 1000
MANAGED_FOLDERS = ("/etc/systemd/system", "/run/systemd/system")
"""A deployment sets aside the drop-ins of its units in these folders. Those in other folders belong to packages."""


def check_directories(facts: MachineFacts, *, is_master: bool) -> Iterator[str]:
    """Names each existing directory once, also if several of ours would be created in it."""
    problems: dict[str, str] = {}
    for found in facts.directories:
        needs = DIRECTORIES[found.path]
        if needs.is_for_masters and not is_master:
            continue
        if found.state == "no_directory":
            problem = Code.PATH_UNUSABLE.mark(f"{found.existing} is no directory, or a broken link: remove it")
        elif found.state == "read_only":
            problem = Code.PATH_UNUSABLE.mark(
                f"root cannot write to {found.existing}: mount it with `rw`, and check `lsattr -d {found.existing}`"
            )
        elif found.is_noexec and needs.has_programs:
            problem = Code.UNSUPPORTED_SYSTEM.mark(
                f"{found.existing} is mounted with noexec, so programs cannot run there: remove this option"
            )
        elif found.free_mb is not None and found.free_mb < needs.free_mb:
            problem = Code.DISK_LOW.mark(
                f"{found.existing} has {found.free_mb} MB free: at least {needs.free_mb} MB are needed, so free some space"
            )
        elif found.free_inodes is not None and found.free_inodes < INODES_MIN:
            problem = Code.DISK_LOW.mark(
                f"{found.existing} has only {found.free_inodes} free inodes: delete some files"
            )
        else:
            continue
        problems.setdefault(found.existing, problem)
    yield from problems.values()


def check_units(facts: MachineFacts, units: Sequence[str]) -> Iterator[str]:
    for path in facts.unit_overrides:
        for unit in units:
            if _overrides(path, unit):
                yield Code.UNIT_OVERRIDDEN.mark(
                    f"{path} would change how systemd starts our {unit}: remove this file, or the package that contains it"
                )
                break


def _overrides(path: str, unit: str) -> bool:
    """systemd.unit(5): `kube-proxy.service` also gets the drop-ins of `kube-.service.d` and of `service.d`."""
    if not path.endswith(".conf"):
        return basename(path) == unit
    target = basename(dirname(path)).removesuffix(".d")
    if target == unit:
        return dirname(dirname(path)) not in MANAGED_FOLDERS
    return target == "service" or (target.endswith("-.service") and unit.startswith(target.removesuffix(".service")))
