"""A node in one process: its command line, the failures of its parts, and what the preflight reads from its unit."""

import asyncio
import subprocess
from pathlib import Path

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.flags import FlagError
from k8sfromscratch.embedded.node import app
from k8sfromscratch.embedded.node.config import NodeFlags
from k8sfromscratch.provisioning.connections import installation
from k8sfromscratch.provisioning.connections.shell import build_script
from tests.support.deploys.units import render_unit
from tests.support.faults.virtual import run_virtual

KUBELET = ["kubelet", "--kubeconfig=a", "--tls-cert-file=c", "--tls-private-key-file=p", "--client-ca-file=a"]
PROXY = ["kube-proxy", "--kubeconfig=b", "--hostname-override=n", "--cluster-cidr=10.200.0.0/16"]
FLANNEL = ["flanneld", "--kubeconfig-file=b", "--node-name=n", "--public-ip=192.0.2.1"]


def test_each_part_has_its_own_flags_and_only_the_kubelet_is_required() -> None:
    flags = NodeFlags.parse([*KUBELET, *PROXY])
    assert (flags.kubelet.kubeconfig, flags.proxy.kubeconfig, flags.flannel) == ("a", "b", None)
    assert NodeFlags.parse(KUBELET).proxy is None
    with pytest.raises(FlagError, match="kubelet is missing"):
        NodeFlags.parse([*PROXY, *FLANNEL])
    with pytest.raises(FlagError, match=r"flanneld: .*max-pods"):
        NodeFlags.parse([*KUBELET, *PROXY, *FLANNEL, "--max-pods=9"])


def test_a_failed_part_starts_again_and_the_kubelet_ends_all(monkeypatch: pytest.MonkeyPatch) -> None:
    events: list[str] = []

    async def proxy(flags: object, env: Env) -> None:
        env.failures["rules"] = "broken"
        events.append("the proxy fails")
        raise StartError("the port is in use")

    async def flannel(flags: object, env: Env) -> None:
        try:
            await asyncio.Event().wait()
        finally:
            events.append(f"flanneld ends with {env.failures}")

    async def kubelet(flags: object, env: Env) -> None:
        await asyncio.sleep(1.5)
        raise StartError(f"the kubelet ends with {env.failures}")

    for name, part in (("proxy", proxy), ("flannel", flannel), ("kubelet", kubelet)):
        monkeypatch.setattr(app, f"run_{name}", part)
    with pytest.raises(StartError, match=r"the kubelet ends with \{\}"):
        run_virtual(lambda env: app.run(NodeFlags.parse([*KUBELET, *PROXY, *FLANNEL]), env), 0)
    assert events == ["the proxy fails", "the proxy fails", "flanneld ends with {}"]


def test_the_preflight_reads_the_same_from_both_layouts(tmp_path: Path) -> None:
    def read(units: dict[str, list[str]]) -> installation.Installation:
        (folder := tmp_path / str(len(units))).mkdir()
        for name, argv in units.items():
            (folder / f"{name}.service").write_text(render_unit(name, argv))
        keys = dict.fromkeys(("CERTIFICATES", "SHIPPED_KEYS", "ENCRYPTION_KEY"), "")
        script = build_script("installation", UNITS=str(folder), FLAGS="|".join(installation.FLAGS), **keys)
        done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, timeout=60, check=True)
        return installation.parse_installation(done.stdout.splitlines(), {})

    compact, separate = (
        read({"kubelet": [*KUBELET, *PROXY, *FLANNEL]}),
        read({name: argv for name, *argv in (KUBELET, PROXY, FLANNEL)}),
    )
    assert (compact.settings["pod_cidr"], compact.settings["cni"], compact.node_name) == (
        "10.200.0.0/16",
        "flannel",
        "n",
    )
    assert (compact.settings, compact.units, compact.node_ips) == (separate.settings, separate.units, separate.node_ips)
