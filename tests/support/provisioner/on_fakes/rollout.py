"""Helpers that several tests share. Subject: on fakes, rollout."""

from tests.support.fake_machines.site import NEXT_RELEASE, Site


def upgrade(site: Site, **options) -> None:
    site.release = NEXT_RELEASE
    site.apply(**options)


def interrupt_upgrade(site: Site, call: str) -> None:
    states = []
    upgrade(site, after={call: lambda: states.append(site.save())})
    site.load(states[0])
