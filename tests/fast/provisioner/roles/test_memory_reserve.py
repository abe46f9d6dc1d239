"""The memory that the pods of a node cannot use."""

import re
from pathlib import Path

import pytest

from k8sfromscratch.machine_tool.layout import MANIFESTS
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.model.decisions.reserves import select_memory_reserve_mib
from k8sfromscratch.provisioning.system import PROTECTED_MEMORY
from k8sfromscratch.roles.addons import addons
from k8sfromscratch.roles.node import node
from tests.support.deploys.run import build_hosts, cluster_data, run_role


def test_the_reserve_follows_the_size_and_the_layout() -> None:
    sizes_mib = (470, 960, 1975, 1980, 16000)
    masters = [select_memory_reserve_mib(each, "separate", is_master=True) for each in sizes_mib]
    workers = [select_memory_reserve_mib(each, "compact", is_master=False) for each in sizes_mib]
    assert (masters, workers) == ([64, 576, 768, 768, 1208], [64, 192, 224, 224, 664])


@pytest.mark.parametrize(
    ("flags", "wanted"),
    [
        ("", ["kube-reserved=memory={}Mi"]),
        ("--kube-reserved=cpu=1", ["kube-reserved=cpu=1", "system-reserved=memory={}Mi"]),
        ("--system-reserved=memory=99Mi", ["system-reserved=memory={}Mi"]),
    ],
)
def test_systemd_protects_a_part_of_what_the_kubelet_reserves(tmp_path: Path, flags: str, wanted: list[str]) -> None:
    (master,) = build_hosts(cluster_data(tmp_path) | {"kubelet_flags": flags}, workers=0)
    run_role(node, master)
    (protected_mib,) = re.findall(r"MemoryMin=([1-9]\d*)M", master.files[PROTECTED_MEMORY])
    unit = master.files["/etc/systemd/system/kubelet.service"]
    (reserve_mib,) = re.findall(r"-reserved=memory=(\d+)Mi", unit)
    assert int(protected_mib) == int(reserve_mib) * 2 // 3
    assert sorted(re.findall(r"--(\w+-reserved=\S+)", unit)) == [each.format(reserve_mib) for each in wanted]


@pytest.mark.parametrize(("memory_mib", "workers", "replicas"), [(470, 0, 1), (470, 1, 2), (960, 0, 2)])
def test_a_tiny_master_runs_less(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, memory_mib: int, workers: int, replicas: int
) -> None:
    monkeypatch.setattr(Machine, "memory_mib", memory_mib)
    master, *others = build_hosts(cluster_data(tmp_path), workers=workers)
    run_role(node, master)
    run_role(addons, master, others)
    assert ("memory.available<20Mi" in master.files["/etc/systemd/system/kubelet.service"]) == (memory_mib == 470)
    for name in ("dns", "ingress"):
        assert f"replicas: {replicas}" in master.files[f"{MANIFESTS}/{name}.yaml"]
