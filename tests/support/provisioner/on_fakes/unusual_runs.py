"""Helpers that several tests share. Subject: on fakes, unusual runs."""

from tests.support.fake_machines.site import Site


def list_planned(site: Site, name: str) -> list[tuple[str, str]]:
    return [(each.action, each.subject) for each in site.deployment.report.changes[name]]
