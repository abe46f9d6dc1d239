"""Flags of kube-controller-manager, and the process: leader election, controllers, health and metrics over TLS."""

import asyncio
from ipaddress import ip_network

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.flags import FlagError
from k8sfromscratch.components.controller_manager.app import read_options, run
from k8sfromscratch.components.controller_manager.config import ControllerManagerFlags
from k8sfromscratch.components.controller_manager.options import Options
from k8sfromscratch.components.controller_manager.table import (
    CONTROLLERS,
    OFF_BY_DEFAULT,
    UnknownController,
    enabled_controllers,
)


def flags(*words):
    return ControllerManagerFlags.parse(["--kubeconfig=k", *words])


def test_upstreams_command_lines_are_accepted():
    parsed = flags(
        "--allocate-node-cidrs=true",
        "--cluster-cidr=10.244.0.0/16",
        "--service-cluster-ip-range=10.96.0.0/12",
        "--node-monitor-grace-period=1m30s",
        "--node-monitor-period=2500ms",
        "--controllers=*,-ttl-after-finished",
        "--concurrent-deployment-syncs=7",
        "--leader-elect=false",
        "--service-account-private-key-file=/some/key",
    )
    options = read_options(parsed)
    assert (options.monitoring.grace_period_s, options.monitoring.monitor_period_s) == (90, 2.5)
    assert [(pool.cidr, pool.node_mask_size) for pool in options.pools] == [(ip_network("10.244.0.0/16"), 24)]
    assert options.workers["deployment-controller"] == 7
    assert "ttl-after-finished-controller" not in enabled_controllers(
        options
    ) and "node-ipam-controller" in enabled_controllers(options)


@pytest.mark.parametrize(
    ("word", "said"),
    [
        ("--node-monitor-grace-period=5s", "must exceed 10s"),
        ("--node-monitor-period=soon", "not a duration"),
        ("--no-such-flag=1", "unknown flag: --no-such-flag"),
    ],
)
def test_invalid_flags_are_rejected(word, said):
    with pytest.raises(FlagError, match=said):
        flags(word)


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["--allocate-node-cidrs"], "needs --cluster-cidr"),
        (["--allocate-node-cidrs", "--cluster-cidr=10.244.0.0/16,10.245.0.0/16"], "one of each family"),
        (
            ["--allocate-node-cidrs", "--cluster-cidr=10.244.0.0/16,fd00::/48", "--node-cidr-mask-size=24"],
            "for one family",
        ),
        (["--allocate-node-cidrs", "--cluster-cidr=10.244.0.0/28"], "node mask size 24 must be between 28"),
    ],
)
def test_invalid_cluster_ranges_are_rejected(words, said):
    with pytest.raises(ValueError, match=said):
        read_options(flags(*words))


def test_selection_of_controllers():
    needy = (
        "node-ipam-controller",
        "root-ca-certificate-publisher-controller",
        "certificatesigningrequest-signing-controller",
    )
    always = [name for name in CONTROLLERS if name not in (*needy, *OFF_BY_DEFAULT)]
    assert enabled_controllers(Options()) == always
    assert enabled_controllers(Options(controllers=["deployment", "replicaset-controller"])) == [
        "deployment-controller",
        "replicaset-controller",
    ]
    assert enabled_controllers(Options(controllers=["*", "-garbagecollector"])) == [
        name for name in always if name != "garbage-collector-controller"
    ]
    with pytest.raises(UnknownController, match="unknown controller 'deploymint'"):
        enabled_controllers(Options(controllers=["deploymint"]))


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["--controllers=nope"], "unknown controller 'nope'"),
        ([], "cannot be read"),
        (["--root-ca-file=/no/such/file"], "--root-ca-file /no/such/file"),
    ],
)
def test_start_errors_are_reported_in_one_line(tmp_path, words, said):
    parsed = ControllerManagerFlags.parse([f"--kubeconfig={tmp_path / 'missing'}", *words])
    with pytest.raises(StartError, match=said):
        asyncio.run(run(parsed, Env()))
