"""Compares the Debian packages of two node bundles. The arguments are the packages' URLs."""

from collections.abc import Iterable, Iterator
from contextlib import suppress

from packageurl import PackageURL

from k8sfromscratch.provisioning.artifacts.debian_formats import compare_versions


def describe_changes(installed: Iterable[str], wanted: Iterable[str]) -> list[str]:
    """Returns a text such as `libc6 2.41-12 to 2.41-13` for each package that gets another version."""
    return [f"{name} {old} to {new}" for name, old, new in _list_changes(installed, wanted)]


def describe_downgrades(installed: Iterable[str], wanted: Iterable[str]) -> list[str]:
    changes = _list_changes(installed, wanted)
    return [f"{name} {old} to {new}" for name, old, new in changes if compare_versions(new, old) < 0]


def _list_changes(installed: Iterable[str], wanted: Iterable[str]) -> Iterator[tuple[str, str, str]]:
    before = _read_versions(installed)
    for name, version in _read_versions(wanted).items():
        if before.get(name, version) != version:
            yield name, before[name], version


def _read_versions(urls: Iterable[str]) -> dict[str, str]:
    """Ignores other texts, because a machine's file can be damaged."""
    versions = {}
    for url in urls:
        with suppress(ValueError):
            package = PackageURL.from_string(url)
            versions[package.name] = package.version or ""
    return versions
