"""`make version`, `make gate` and `make release`, in a small repository whose gate has only shell commands."""

import fcntl
import subprocess
import zipfile
from datetime import date
from pathlib import Path
from unittest.mock import patch

import pytest

from k8sfromscratch import KUBERNETES_VERSION, __version__
from scripts import release
from scripts.release import ROOT, add_section, choose_version, list_missing_files, read_section
from tests.runners import gate
from tests.runners.steps import Group, Step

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
    text = add_section(CHANGELOG, "0.37.1", date(2026, 2, 3))
    assert read_section(text, "0.37.1") == "### Added\n\n- `a`\n"
    released = "## Unreleased\n\n## 0.37.1 - 2026-02-03\n\n### Added"
    assert text == CHANGELOG.replace("## Unreleased\n\n### Added", released)
    with pytest.raises(SystemExit, match="no unreleased changes"):
        add_section(text, "0.37.2", date(2026, 2, 4))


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


class Project:
    """A repository without tags, with the release 0.37.1 and one later commit."""

    def __init__(self, folder: Path) -> None:
        self.root = folder / "checkout"
        self.clone = folder / "clone"
        (self.root / "k8sfromscratch").mkdir(parents=True)
        (self.root / release.VERSION_FILE).write_text('__version__ = "0.37.1"\nKUBERNETES_VERSION = "v1.37.0"\n')
        (self.root / ".gitignore").write_text("/.gate/\n/dist/\n/ignored\n")
        self.git("init")
        self.first_release = self.commit("Release 0.37.1")
        (self.root / "CHANGELOG.md").write_text(CHANGELOG)
        self.commit("Add a change")

    def git(self, *words: str) -> str:
        return subprocess.run(["git", *words], cwd=self.root, capture_output=True, text=True, check=True).stdout.strip()

    def commit(self, subject: str) -> str:
        self.git("add", ".")
        self.git("commit", "--allow-empty", f"--message={subject}")
        return self.git("rev-parse", "HEAD")

    def run_gate(self, *scripts: str, cleanup: str = "true") -> bool:
        steps = [Step(f"step {number}", ("sh", "-ec", script), 1) for number, script in enumerate(scripts)]
        down = Step("down", ("sh", "-ec", cleanup), 1, "clean up")
        return gate.run_gate(self.root, self.clone, [Group("lab", (*steps, down))])

    def refuse_release(self, reason: str) -> None:
        with pytest.raises(SystemExit, match=reason):
            release.tag_release(self.root)
        assert self.git("tag") == ""


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Project:
    """The gate's test of the wheel runs the build, which this fixture leaves out."""
    for name in ("AUTHOR_NAME", "AUTHOR_EMAIL", "COMMITTER_NAME", "COMMITTER_EMAIL"):
        monkeypatch.setenv(f"GIT_{name}", "test")
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", "/dev/null")
    monkeypatch.setattr(release, "build_distributions", lambda root, _: (root / "dist").mkdir())
    return Project(tmp_path)


def test_the_tag_names_the_commit_that_has_passed_the_gate(project: Project, tmp_path: Path) -> None:
    release.commit_version(project.root, None)
    project.refuse_release("the gate has no result")
    assert project.run_gate(f"git rev-parse HEAD >{tmp_path}/tested; grep -F 0.37.2 {release.VERSION_FILE}")
    release.tag_release(project.root)
    assert project.git("rev-parse", "v0.37.2^{commit}", "HEAD").split() == (tmp_path / "tested").read_text().split() * 2
    assert "- `a`" in project.git("tag", "--list", "--format=%(contents)")
    assert not project.clone.exists()


def test_the_result_of_another_commit_does_not_count(project: Project) -> None:
    assert project.run_gate("true")
    project.refuse_release("not that of a release")
    release.commit_version(project.root, None)
    project.refuse_release("the gate has no result")
    assert project.run_gate("true")
    (project.root / "late").touch()
    project.refuse_release("commit these changes")
    project.commit("Release 0.37.2")
    project.refuse_release("the gate has no result")


def test_a_failed_commit_gets_no_second_run_and_no_tag(project: Project) -> None:
    release.commit_version(project.root, None)
    assert not project.run_gate("false", "true")
    assert not project.run_gate("true", "true")
    project.refuse_release("has not passed the gate")


def test_an_interrupted_gate_has_no_result_and_starts_again(project: Project, tmp_path: Path) -> None:
    def wait_until_ctrl_c(process: subprocess.Popen[bytes], limit_s: float) -> str:
        if process.wait() == 130:
            raise KeyboardInterrupt
        return "passed"

    release.commit_version(project.root, None)
    first = f"test ! -e left; touch left; echo ran >>{tmp_path}/marks"
    with patch("tests.runners.steps._wait", wait_until_ctrl_c), pytest.raises(KeyboardInterrupt):
        project.run_gate(first, "exit 130")
    project.refuse_release("the gate has no result")
    assert project.run_gate(first, "true")
    assert (tmp_path / "marks").read_text().split() == ["ran", "ran"]


def test_the_gate_sees_only_the_commit(project: Project, monkeypatch: pytest.MonkeyPatch) -> None:
    (project.root / "uncommitted").touch()
    with pytest.raises(SystemExit, match="commit these changes"):
        project.run_gate("true")
    (project.root / "uncommitted").rename(project.root / "ignored")
    for name in ("TEST_FLAGS", "PYTEST_ADDOPTS", "MAKEFLAGS", "LAB_WORKERS", "KFS_REQUIRE"):
        monkeypatch.setenv(name, "weaker")
    assert project.run_gate("test ! -e ignored", "! env | grep =weaker", 'test "$KFS_REQUIRE" = all')


def test_the_clone_stays_until_its_machines_are_removed(project: Project) -> None:
    assert not project.run_gate("touch record", cleanup="false")
    project.commit("Correct something")
    with pytest.raises(SystemExit, match="the cleanup of lab has failed"):
        project.run_gate("true", cleanup="false")
    assert (project.clone / "record").exists()
    assert project.run_gate("test ! -e record")


def test_only_one_gate_runs_at_a_time(project: Project) -> None:
    with project.clone.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        with pytest.raises(SystemExit, match="another gate runs"):
            project.run_gate("true")


def test_the_last_release_is_found_without_tags(project: Project) -> None:
    project.commit("Release the lock earlier")
    release.commit_version(project.root, None)
    second_release = project.git("rev-parse", "HEAD")
    assert release.find_last_release(project.root) == project.first_release
    project.commit("Add another change")
    assert release.find_last_release(project.root) == second_release


def test_the_gate_does_not_start_in_a_shallow_clone(project: Project, tmp_path: Path) -> None:
    project.git("clone", "--depth=1", f"file://{project.root}", str(tmp_path / "shallow"))
    with pytest.raises(SystemExit, match="git fetch --unshallow"):
        gate.run_gate(tmp_path / "shallow", project.clone, [])
