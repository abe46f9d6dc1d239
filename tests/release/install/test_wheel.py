"""Makes a release in a copy of the checkout. This also runs the tests of `as_a_user` with the new wheel."""

import os
import sys
from pathlib import Path

import pytest

from k8sfromscratch import KUBERNETES_VERSION, __version__
from scripts.release import choose_version, locate_gate_result
from tests.support.install.wheel import ROOT, run

IDENTITY = {f"GIT_{role}_{part}": "test" for role in ("AUTHOR", "COMMITTER") for part in ("NAME", "EMAIL")}


@pytest.fixture
def copy(tmp_path: Path) -> Path:
    """A clone with one unreleased change. The checkout has none directly after a release."""
    run("git", "clone", "--quiet", "--no-tags", ROOT, ".", folder=tmp_path)
    (tmp_path / "CHANGELOG.md").write_text("## Unreleased\n\n- A change.\n")
    run("git", "commit", "--all", "--message=Change", folder=tmp_path, **IDENTITY)
    return tmp_path


def prepare_release(copy: Path) -> None:
    """Commits the next version, and records a result of the gate, which cannot run inside of itself."""
    run(sys.executable, "scripts/release.py", "version", folder=copy, **IDENTITY)
    result = locate_gate_result(copy, run("git", "rev-parse", "HEAD", folder=copy).strip())
    result.parent.mkdir(parents=True)
    result.write_text("passed\n")


def test_a_release_has_a_new_version_and_both_distributions(copy: Path) -> None:
    version = choose_version(None, __version__, KUBERNETES_VERSION)
    prepare_release(copy)
    assert f"v{version} is ready" in run(sys.executable, "scripts/release.py", "tag", folder=copy, **IDENTITY)
    assert "A change." in run("git", "tag", "--list", "--format=%(contents)", f"v{version}", folder=copy)
    assert f'__version__ = "{version}"' in run("git", "show", f"v{version}:k8sfromscratch/__init__.py", folder=copy)
    files = {f"k8sfromscratch-{version}-py3-none-any.whl", f"k8sfromscratch-{version}.tar.gz", f"v{version}.md"}
    assert set(os.listdir(copy / "dist")) == files and run("git", "status", "--porcelain", folder=copy) == ""


def test_a_failed_build_changes_nothing(copy: Path) -> None:
    (copy / "pyproject.toml").write_text("[build-system]\n")
    run("git", "commit", "--all", "--message=Break the build", folder=copy, **IDENTITY)
    prepare_release(copy)
    before = run("git", "show-ref", "--head", folder=copy)
    with pytest.raises(AssertionError, match=r"-m build .* failed"):
        run(sys.executable, "scripts/release.py", "tag", folder=copy, **IDENTITY)
    assert run("git", "show-ref", "--head", folder=copy) == before
    assert run("git", "status", "--porcelain", "--ignored", folder=copy) == "!! .gate/\n"
