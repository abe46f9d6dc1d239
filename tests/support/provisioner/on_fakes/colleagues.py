"""A second control host for the fake machines, and the history that the masters have."""

from pathlib import Path

from k8sfromscratch import tasks
from k8sfromscratch.core.lifecycle.keys import parse_key_set
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.history.decisions.entries import Entry, read_entries
from tests.support.fake_machines.site import Site


def add_colleague(site: Site, home: Path, **data: object) -> Site:
    """Returns another control host, which has a copy of the settings and has taken the cluster over."""
    home.mkdir()
    colleague = Site(home)
    colleague.world, colleague.listed, colleague.settings = site.world, site.listed, dict(site.settings)
    colleague.elapsed_s = site.elapsed_s
    colleague.run(tasks.take_over, **data)
    return colleague


def read_history(site: Site) -> list[Entry]:
    return read_entries(parse_key_set(site["master-1"].files[layout.KEYS]).files)
