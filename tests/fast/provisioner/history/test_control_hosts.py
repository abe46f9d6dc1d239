"""Several control hosts without Git: their names, the history, outdated files, and a colleague who leaves."""

import json
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from k8sfromscratch import deploy, tasks
from k8sfromscratch.core.lifecycle.keys import HISTORY, PEOPLE, format_key_set, parse_key_set
from k8sfromscratch.core.lifecycle.renewal import find_certificate
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.users import rights, users
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.site import Site
from tests.support.provisioner.on_fakes.colleagues import add_colleague, read_history
from tests.support.provisioner.on_fakes.fixtures import (
    _caches,
    back_up,
    build_restore,
    empty,
    names,
    refuse,
    rotate,
    rotate_completely,
    site,
    three,
)

__all__ = ["_caches", "empty", "names", "site", "three"]


@pytest.fixture
def bob(site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Site:
    with monkeypatch.context() as patches:
        patches.setenv("KFS_USER", "bob")
        return add_colleague(site, tmp_path / "bob")


def read_name(site: Site) -> str:
    subject = find_certificate((site.directory / "admin.kubeconfig").read_text()).subject
    return subject.rfc4514_string().partition("CN=")[2].partition(",")[0]


def test_each_control_host_has_its_own_name(site: Site, bob: Site, tmp_path: Path) -> None:
    assert read_name(bob) == "bob"
    assert read_name(add_colleague(site, tmp_path / "same login")) == f"{read_name(site)}-2"


def test_a_file_that_is_not_based_on_the_last_deployment_is_refused(site: Site, bob: Site) -> None:
    bob.settings["history_minutes"] = 7
    bob.apply()
    last = read_history(site)[-1]
    assert (last.number, last.user, last.result) == (2, "bob", "succeeded")
    assert ("master-1", "restart", "kube-apiserver.service") in last.changes

    site.apply(is_dry=True)
    assert "[OUTDATED_FILE]" in site.deployment.report.problems["this host"]
    with pytest.raises(ProvisioningError, match=naming(Code.OUTDATED_FILE, "deployment 2 by bob", "--allow-outdated")):
        site.apply(prune=True)
    assert site.list_calls() == []

    site.settings["history_minutes"] = 7
    site.apply()
    assert site.list_calls("write_keys") == [] and len(read_history(site)) == 2
    site.settings["history_minutes"] = 8
    site.apply()
    bob.apply(allow_outdated=True)
    assert [entry.user for entry in read_history(site)[2:]] == [read_name(site), "bob"]


def test_a_take_over_with_other_files_is_no_base(site: Site, tmp_path: Path) -> None:
    site.settings["history_minutes"] = 7
    site.apply()
    site.settings.clear()
    late = add_colleague(site, tmp_path / "late")
    assert "would refuse" in late.notes
    refuse(late, naming(Code.OUTDATED_FILE))


def test_a_failed_deployment_is_recorded_and_protected(site: Site, bob: Site) -> None:
    bob.settings["history_minutes"] = 7
    with pytest.raises(ProvisioningError):
        bob.apply(failing=("master-1 commit",))
    assert read_history(site)[-1].result == "failed"
    with pytest.raises(ProvisioningError, match=naming(Code.OUTDATED_FILE)):
        site.apply()
    bob.apply()
    assert [entry.result for entry in read_history(site)[1:]] == ["failed", "succeeded"]


def test_a_cluster_of_an_earlier_release_has_no_history_and_is_not_refused(site: Site) -> None:
    keys = parse_key_set(site["master-1"].files[layout.KEYS])
    files = {name: text for name, text in keys.files.items() if name not in (HISTORY, PEOPLE)}
    site["master-1"].files[layout.KEYS] = format_key_set(replace(keys, files=files))
    for name in (f"pki/{HISTORY}", f"pki/{PEOPLE}", "pki.host.json"):
        (site.directory / name).unlink()
    site.settings["history_minutes"] = 7
    site.apply()
    assert [(entry.number, entry.result) for entry in read_history(site)] == [(1, "succeeded")]


def test_watch_deploys_under_its_own_name_and_outdates_no_file(site: Site) -> None:
    site.list_machines(*site.listed, "worker-2")
    site.run(partial(deploy.cluster, with_manifests=False), without=["master-1", "worker-1"], is_watch=True)
    site.list_machines("master-1", "worker-1")
    site.run(tasks.remove_machines, prune=True, is_watch=True)
    assert [(entry.user, entry.command) for entry in read_history(site)[1:]] == [("kfs-watch", "watch")] * 2
    site.settings["history_minutes"] = 7
    site.apply()


def test_a_restore_keeps_the_history_and_accepts_the_earlier_file(site: Site, bob: Site) -> None:
    file = back_up(site)
    bob.settings["history_minutes"] = 7
    bob.apply()
    build_restore(site, file)()
    site.apply()
    assert [entry.command for entry in read_history(site)] == ["apply", "apply", "restore"]


def test_a_plan_is_compared_again_under_the_lock(site: Site, tmp_path: Path) -> None:
    site.apply(is_dry=True, basis_file=tmp_path / "basis")
    basis = json.loads((tmp_path / "basis").read_text())
    reviewed = partial(site.apply, reviewed_inputs=basis["inputs"], reviewed_deployment=basis["last"])
    reviewed()
    site.settings["history_minutes"] = 7
    refuse(site, naming(Code.PLAN_OUTDATED), reviewed)
    site.apply()
    site.settings.clear()
    site.apply()
    refuse(site, naming(Code.PLAN_OUTDATED), reviewed)


def test_check_fails_until_the_keys_of_a_leaving_colleague_are_replaced(
    site: Site, bob: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The fake machines have no RBAC. `tests/real/provisioner/history` tests the requests."""
    monkeypatch.setattr(users, "_connect", lambda _: nullcontext())
    monkeypatch.setattr(rights, "compare", lambda *_: rights.Update(None, (), ()))
    site.settings["users"] = [{"name": "bob", "role": "admin"}]
    site.apply()
    bob.settings["users"] = site.settings["users"] = []
    with pytest.raises(ProvisioningError, match=naming(Code.USER_NOT_ADMIN, "bob")):
        bob.apply(allow_outdated=True)
    site.apply()
    assert "bob had the cluster's keys" in site.notes
    rotate_completely(site, "certificates")
    rotate(site)
    with pytest.raises(ProvisioningError, match=naming("bob", "kfs cluster rotate")):
        site.run(tasks.check)
    rotate_completely(site)
    site.run(tasks.check)
    refuse(bob, naming(Code.USER_NOT_ADMIN), partial(bob.run, tasks.take_over))


def test_a_restore_refuses_a_user_who_is_no_admin_before_any_change(site: Site, bob: Site) -> None:
    restore = build_restore(bob, back_up(site))
    bob.settings["users"] = [{"name": "bob", "role": "edit"}]
    refuse(bob, naming(Code.USER_NOT_ADMIN, "bob"), restore)
