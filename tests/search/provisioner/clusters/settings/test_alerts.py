"""A lab with `alerts` is silent while it is healthy, and reports a dead machine once, whatever ran on it."""

import json
import time
from ipaddress import IPv4Network
from pathlib import Path

import yaml

from k8sfromscratch.core import watch_actions
from tests.support.programs.alert_receivers import PASSWORD, TOKEN, Receivers, serve_receivers
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters
from tests.support.provisioner.clusters.waiting import let_pass, wait_until

MONITORING = "--namespace=monitoring"
RULE = {"alert": "Mine", "expr": "count(up) > 0"}


def list_firing(receivers: Receivers) -> list[tuple[str, str]]:
    groups = [body["groupLabels"] for body in receivers.list_messages() if body["status"] == "firing"]
    return [(labels["alertname"], labels.get("node", "")) for labels in groups]


def list_alert_nodes(cluster: Cluster) -> set[str]:
    pods = cluster.get("pods", MONITORING, "--selector=app.kubernetes.io/name=alerts")["items"]
    return {pod["spec"]["nodeName"] for pod in pods}


def test_alerts(clusters: Clusters, tmp_path: Path) -> None:
    cluster = clusters.lab(masters=3, control_plane="compact")
    cluster.kfs("boot")  # this host gets its address in the machines' network
    with serve_receivers(str(IPv4Network(cluster.values["machine_cidr"])[1]), tmp_path) as receivers:
        cluster.write(alerts=receivers.setting)
        plan = cluster.kfs("plan", "--diff").stdout
        shown = plan + Path(cluster.apply()["log"]).read_text()
        assert "alerts" in plan and TOKEN not in shown and PASSWORD not in shown
        assert cluster.apply()["changes"] == []
        let_pass(330)  # most rules wait five minutes
        assert not receivers.list_messages() and not receivers.mails
        assert len(receivers.list_messages("heartbeat")) >= 4

        assert "passed   alerts" in cluster.kfs("check", "--test-alert").stdout
        rules = yaml.safe_dump({"groups": [{"name": "mine", "rules": [RULE]}]})
        cluster.kubectl("create", "configmap", "prometheus-rules", MONITORING, f"--from-literal=mine.yaml={rules}")
        actions = watch_actions.format_actions([watch_actions.Action(int(time.time()), "old", "remove", "idle")])
        record = (watch_actions.CONFIG_MAP, "--namespace=kube-system", f"--from-literal={watch_actions.KEY}={actions}")
        cluster.kubectl("create", "configmap", *record)
        expected = [("Mine", ""), ("TestAlert", ""), ("WatchActed", "old")]
        wait_until(lambda: sorted(list_firing(receivers)) == expected)

        lease = cluster.get("lease", "kube-controller-manager", "--namespace=kube-system")
        leader = lease["spec"]["holderIdentity"].partition("_")[0]
        nodes = list_alert_nodes(cluster)
        assert len(nodes) == 2
        victim = leader if leader in nodes else min(nodes)
        cut_s = time.monotonic()
        cluster.kfs("stop", "--power-off", victim)
        wait_until(lambda: ("NodeDown", victim) in list_firing(receivers))
        print(f"{victim} (the leader is {leader}): the alert took {time.monotonic() - cut_s:.0f} s")
        let_pass(120)  # a new pod starts, and must not repeat the alerts
        assert sorted(list_firing(receivers)) == sorted([*expected, ("NodeDown", victim)]), json.dumps(receivers.calls)
        assert len(receivers.mails) == len(expected) + 1
