"""Supported releases of the machines, and the Python version of each.

The components need Python 3.11 or later. If a release's `python3` is older, its package archive contains a newer one.
The version depends only on the release, not on the programs that the owner has installed.
"""

PYTHONS = {
    "debian 12": "3.11",
    "debian 13": "3.13",
    # `python3` is 3.10, but the component universe contains 3.11.
    "ubuntu 22.04": "3.11",
    "ubuntu 24.04": "3.12",
}
"""ID and VERSION_ID of os-release → Python version of the environment."""


def describe_supported_releases() -> str:
    """Returns the supported releases as text: `debian 12, 13; ubuntu 22.04, 24.04`."""
    versions: dict[str, list[str]] = {}
    for release in PYTHONS:
        name, _, version = release.partition(" ")
        versions.setdefault(name, []).append(version)
    return "; ".join(f"{name} {', '.join(each)}" for name, each in versions.items())
