"""Runs `kfs cluster check`, and compares its failures."""

import json
import re
import time
from typing import Any

from tests.support.provisioner.clusters.fixtures import Cluster
from tests.support.provisioner.clusters.waiting import wait_until


def check(cluster: Cluster, *words: str) -> dict[str, Any]:
    began_s, done = time.monotonic(), cluster.kfs("check", "--json", *words, status=None)
    result = json.loads(done.stdout)
    print(f"check, {time.monotonic() - began_s:.0f} s: {result.get('findings', result)}")
    assert done.returncode == int(not result["succeeded"])
    return dict(result)


def require_causes(cluster: Cluster, *patterns: str) -> None:
    """Requires exactly one failure for each pattern."""
    failures = [f"{each['cause']}: {each['remedy']}" for each in check(cluster)["findings"] if not each["is_warning"]]
    assert len(failures) == len(patterns) and all(map(re.match, patterns, failures)), failures


def wait_until_healthy(cluster: Cluster) -> None:
    """Pods and probes need a moment after a repair."""
    wait_until(lambda: check(cluster)["findings"] == [], 300)
