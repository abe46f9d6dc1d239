"""Fixes of Debian in the node bundle: what the plan names, what the preflight refuses, and when `check` warns."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from k8sfromscratch.provisioning.check.decisions.deployments import judge_deployments
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.model.decisions.observations import Examination, Observed
from tests.support.checks.error_codes import naming
from tests.support.fake_machines import site as sites
from tests.support.fake_machines.artifacts import build_artifacts
from tests.support.fake_machines.releases import Releases
from tests.support.fake_machines.site import Site
from tests.support.provisioner.on_fakes.preflight_runs import check, reject


def offer(site: Site, monkeypatch: pytest.MonkeyPatch, *, installed: str, wanted: str) -> None:
    """The arguments are the versions of libc6 on the machines and on the control host."""
    project = site.release.identity.split()[1]
    artifacts = build_artifacts(project, "d2", tag=site.release.version, packages=(f"pkg:deb/debian/libc6@{wanted}",))
    monkeypatch.setattr(sites, "select_artifacts", lambda release: artifacts)
    describe = Releases.describe_release
    packages = (f"pkg:deb/debian/libc6@{installed}",)
    monkeypatch.setattr(Releases, "describe_release", lambda host: replace(describe(host), packages=packages))


def test_a_fix_is_named_with_both_versions_and_needs_no_drain(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    offer(site, monkeypatch, installed="2.41-9", wanted="2.41-10")
    site.apply()
    assert "libc6 2.41-9 to 2.41-10" in [change.detail for change in site.deployment.report.changes["worker-1"]]
    assert "worker-1 switch" in site.list_calls() and not any("drain" in call for call in site.list_calls())


def test_older_programs_need_consent(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    offer(site, monkeypatch, installed="2.41-10", wanted="2.41-9")
    reject(site, naming(Code.DOWNGRADE, "libc6 2.41-10 to 2.41-9", "`kfs cluster update`"))
    check(site, allow_downgrade=True)


def test_new_programs_need_room_beside_those_that_run(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    site["worker-1"].free_bytes = 400 << 20
    check(site)
    offer(site, monkeypatch, installed="1", wanted="2")
    reject(site, naming(Code.DISK_LOW, "worker-1", "700 MB"))


@pytest.mark.parametrize(("date", "is_old"), [("2027-01-01", True), ("2027-01-02", False), ("", False)])
def test_programs_that_are_older_than_90_days_cause_a_warning(date: str, is_old: bool) -> None:
    now_s = datetime(2027, 4, 2, tzinfo=UTC).timestamp()
    found = Examination([now_s, now_s], bundle_date=date)
    findings = list(judge_deployments([Observed("a", "192.0.2.1", False, found, asked_s=(now_s, now_s))]))
    assert [finding.is_warning and "kfs cluster update" in finding.remedy for finding in findings] == [True] * is_old
