"""`make release` and the version."""

import subprocess
import zipfile
from datetime import date
from pathlib import Path

import pytest

from k8sfromscratch import KUBERNETES_VERSION, __version__
from tools.release import ROOT, choose_version, list_missing_files, split_changelog

CHANGELOG = """# Changelog

## Unreleased

### Added

- `a`

## 0.36.0 - 2026-01-01

- `b`
"""


def test_the_version_names_the_kubernetes_release() -> None:
    assert __version__.split(".")[1] == KUBERNETES_VERSION.split(".")[1]


def test_unreleased_changes_become_the_notes_and_a_section() -> None:
    text, notes = split_changelog(CHANGELOG, "0.37.0", date(2026, 2, 3))
    assert notes == "### Added\n\n- `a`\n"
    released = "## Unreleased\n\n## 0.37.0 - 2026-02-03\n\n### Added"
    assert text == CHANGELOG.replace("## Unreleased\n\n### Added", released)
    with pytest.raises(SystemExit, match="no unreleased changes"):
        split_changelog(text, "0.37.1", date(2026, 2, 4))


def test_the_default_version_is_the_next_one() -> None:
    assert choose_version(None, "0.37.9", "v1.37.0") == "0.37.10"
    assert choose_version("1.37.0", "0.37.9", "v1.37.0") == "1.37.0"


@pytest.mark.parametrize("wanted", ["0.37.10", "0.37.9", "0.38.0", "0.37", "v0.37.11", "0.37.011", "0.37.11rc1"])
def test_old_and_malformed_versions_are_refused(wanted: str) -> None:
    with pytest.raises(SystemExit, match=r"has the form 0\.37\.N|choose a higher"):
        choose_version(wanted, "0.37.10", "v1.37.0")


def test_files_behind_links_must_be_in_the_wheel(tmp_path: Path) -> None:
    for name in ("k8sfromscratch/__init__.py", "images/dns.yaml"):
        (tmp_path / name).parent.mkdir()
        (tmp_path / name).touch()
    (tmp_path / "k8sfromscratch/images").symlink_to("../images")
    with zipfile.ZipFile(tmp_path / "a.whl", "w") as wheel:
        wheel.writestr("k8sfromscratch/__init__.py", "")
    assert list_missing_files(tmp_path / "a.whl", tmp_path) == ["k8sfromscratch/images/dns.yaml"]


def test_no_page_or_image_installs_our_name_from_an_index() -> None:
    """The package is not published, so anyone can register its name."""
    search = ["git", "grep", "-nE", r"pipx? install.* .?k8sfromscratch([^-]|$)", "--", "*.md", "*Dockerfile"]
    found = subprocess.run(search, cwd=ROOT, capture_output=True, text=True, check=False)
    assert (found.returncode, found.stdout) == (1, "")
