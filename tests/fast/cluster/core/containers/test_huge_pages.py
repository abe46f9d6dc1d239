"""Huge pages: the node's resources, limits of containers, and volumes."""

from pathlib import Path

import pytest

from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.core.containers.huge_pages import find_limits, find_page_bytes, name_resource
from k8sfromscratch.linux.huge_pages import read_huge_pages
from tests.support.fakes.pod_machine import make_pod

MI, GI = 1 << 20, 1 << 30


def requesting(**limits: str) -> dict:
    return {"name": "app", "resources": {"limits": {f"hugepages-{size}": amount for size, amount in limits.items()}}}


def test_the_reserved_pages_are_read(tmp_path: Path) -> None:
    for name, count in (("hugepages-2048kB", 8), ("hugepages-1048576kB", 0)):
        (tmp_path / name).mkdir()
        (tmp_path / name / "nr_hugepages").write_text(f"{count}\n")
    found = read_huge_pages(tmp_path)
    assert {name_resource(size): total for size, total in found.items()} == {
        "hugepages-1Gi": 0,
        "hugepages-2Mi": 16 * MI,
    }
    assert read_huge_pages(tmp_path / "none") == {}


def test_a_container_can_use_only_what_it_requests() -> None:
    assert find_limits(requesting(**{"2Mi": "4Mi"}), (2 * MI, GI)) == {"2MB": 4 * MI, "1GB": 0}
    assert find_limits({"name": "app"}, ()) == {}


def test_pages_of_volumes() -> None:
    def find(medium: str, **limits: str) -> int:
        return find_page_bytes(make_pod(requesting(**limits)), {"name": "v", "emptyDir": {"medium": medium}})

    assert find("HugePages", **{"2Mi": "4Mi"}) == 2 * MI
    assert find("HugePages-1Gi", **{"2Mi": "4Mi", "1Gi": "1Gi"}) == GI
    with pytest.raises(ConfigError, match="several sizes"):
        find("HugePages", **{"2Mi": "4Mi", "1Gi": "1Gi"})
    with pytest.raises(ConfigError, match="does not request"):
        find("HugePages-2Mi")
