"""Helpers that several tests share. Subject: on fakes, members."""

from tests.support.fake_machines.host import Host
from tests.support.fake_machines.site import Listed, Site

MEMBER_STEPS = ("add_member", "start_member", "wait_for_member", "promote_member", "move_member", "elect_member")


def move(site: Site, name: str, address: str) -> None:
    site[name].addresses = (address,)
    site.change(name, address=address)


def rename(site: Site) -> None:
    site.listed["renamed"] = site.listed.pop("worker-1")


def replace_worker(site: Site) -> None:
    site.world.hosts["successor"] = Host("successor", ("192.0.2.50",))
    site.listed["worker-1"] = Listed("192.0.2.50", is_master=False)
