"""Two checkouts of the real Git deploy to fake machines."""

import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.site import Site
from tests.support.provisioner.on_fakes.colleagues import add_colleague, read_history
from tests.support.provisioner.on_fakes.fixtures import _caches, empty, names, site

__all__ = ["_caches", "empty", "names", "site"]


class Checkout:
    def __init__(self, site: Site, directory: Path) -> None:
        self.site, self.file = site, directory / "the clusters" / "zürich.yaml"

    def git(self, *words: str) -> str:
        command = ["git", "-c", "user.name=a", "-c", "user.email=a@example.org", *words]
        return subprocess.run(command, cwd=self.file.parent, check=True, capture_output=True, text=True).stdout.strip()

    def write(self, minutes: int, *, commits: bool = True) -> None:
        self.file.write_text(f"history_minutes: {minutes}\n")
        if commits:
            self.git("add", "--all")
            self.git("commit", "--message=change")

    def apply(self, **data: object) -> None:
        self.site.settings = yaml.safe_load(self.file.read_text())
        self.site.apply(cluster_file=self.file, **data)

    def refuse(self, *facts: str) -> None:
        with pytest.raises(ProvisioningError, match=naming(Code.OUTDATED_FILE, *facts)):
            self.apply(prune=True)
        assert self.site.list_calls() == []


@pytest.fixture
def alice(site: Site, tmp_path: Path, needs: Callable[..., None], monkeypatch: pytest.MonkeyPatch) -> Checkout:
    needs("git")
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", "/dev/null")
    checkout = Checkout(site, tmp_path / "alice")
    checkout.file.parent.mkdir(parents=True)
    checkout.git("init", "..")
    checkout.write(6)
    return checkout


def test_an_older_commit_is_refused_unless_the_user_asks_for_it(alice: Checkout) -> None:
    alice.write(7)
    (alice.file.parent / "plan.json").touch()
    alice.apply()
    newer = alice.git("rev-parse", "HEAD")
    origin = read_history(alice.site)[-1].origin
    assert (origin.commit, origin.uncommitted) == (newer, ())
    alice.git("checkout", "HEAD~1")
    alice.refuse(newer[:12])
    alice.write(8)
    alice.refuse(newer[:12])
    alice.apply(allow_outdated=True)
    alice.apply()


def test_uncommitted_changes_are_protected_until_a_checkout_has_them(alice: Checkout, tmp_path: Path) -> None:
    alice.git("clone", "..", str(tmp_path / "clone"))
    alice.write(7, commits=False)
    alice.apply()
    assert read_history(alice.site)[-1].origin.uncommitted
    bob = Checkout(
        add_colleague(alice.site, tmp_path / "bob", cluster_file=tmp_path / "clone" / "the clusters" / "zürich.yaml"),
        tmp_path / "clone",
    )
    bob.refuse("not committed")
    alice.write(7)
    alice.write(8)
    bob.git("pull")
    bob.apply()
