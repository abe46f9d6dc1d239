"""Reads all facts of a machine that need Python, at the same time."""

import os
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from k8sfromscratch.machine_tool import layout, releases
from k8sfromscratch.machine_tool.waiting import TIMEOUT_FACTOR

LIST_NODES_S = 8
"""An apiserver whose etcd has no quorum does not respond. The machine's `timeout_factor` multiplies this time."""


def read(with_nodes: bool, with_release: bool) -> dict[str, Any]:
    """Returns `release`, `etcd` and `nodes`, as `describe` in the modules `releases`, `members` and `nodes` does.

    The last two are None on a machine that cannot read them. Their libraries may be damaged, and a deployment must still
    be able to repair these.
    """

    def read_etcd() -> object:
        from k8sfromscratch.machine_tool import members

        return members.describe()

    def read_nodes() -> object:
        from k8sfromscratch.machine_tool import nodes

        return nodes.describe(LIST_NODES_S * TIMEOUT_FACTOR)

    with ThreadPoolExecutor() as pool:
        etcd = pool.submit(_attempt, read_etcd, os.path.isdir(layout.ETCD_DATA))
        listed = pool.submit(_attempt, read_nodes, with_nodes and os.path.exists(layout.SUPER_ADMINISTRATOR))
        release = releases.describe() if with_release else None
        return {"release": release, "etcd": etcd.result(), "nodes": listed.result()}


def _attempt(read_part: Callable[[], object], is_possible: bool) -> object:
    try:
        return read_part() if is_possible else None
    except Exception:
        return None
