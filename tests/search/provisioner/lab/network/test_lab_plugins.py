"""Other plugins of the Container Network Interface beside flannel's, and what pods may do in their network."""

import json
from shlex import quote
from typing import Any

from k8sfromscratch.components.flannel.config import FlannelFlags
from tests.support.provisioner.clusters.waiting import let_pass
from tests.support.provisioner.lab.fixtures import Lab, Namespace
from tests.support.provisioner.lab.workloads import idle


def start(namespace: Namespace, pod: dict[str, Any]) -> None:
    namespace.apply(pod)
    namespace.kubectl("wait", "pod", pod["metadata"]["name"], "--for=condition=Ready", "--timeout=120s", timeout_s=130)


def test_a_chained_plugin_of_the_user_runs_for_new_pods(lab: Lab, namespace: Namespace) -> None:
    node, file, program = lab.workers[0], FlannelFlags.cni_conf_file, "/opt/cni/bin/users-own"
    before = lab.ssh(node, f"cat {file}")
    changed = json.loads(before)
    changed["plugins"].append({"type": "users-own", "sysctl": {"net.core.somaxconn": "321"}})

    def write(text: str) -> None:
        lab.ssh(node, f"printf %s {quote(text)} >{file}.new && mv {file}.new {file}")

    lab.ssh(node, f"cp /opt/cni/bin/tuning {program}")
    write(json.dumps(changed))
    try:
        let_pass(2 * FlannelFlags.iptables_resync)
        start(namespace, idle("a", node=node))
        assert namespace.kubectl("exec", "a", "--", "cat", "/proc/sys/net/core/somaxconn").strip() == "321"
        namespace.kubectl("delete", "pod/a", "--now")
    finally:
        write(before)  # the program stays for the removal of other pods that have started meanwhile


def test_annotations_limit_a_pods_bandwidth(lab: Lab, namespace: Namespace) -> None:
    pod = idle("limited", node=lab.workers[0])
    pod["metadata"]["annotations"] = {"kubernetes.io/ingress-bandwidth": "31M", "kubernetes.io/egress-bandwidth": "47M"}
    start(namespace, pod)
    queues = lab.ssh(lab.workers[0], "tc qdisc show")
    assert "rate 31Mbit" in queues and "rate 47Mbit" in queues


def test_each_group_in_a_pod_may_send_pings(namespace: Namespace) -> None:
    start(namespace, idle("pinging"))
    first, last = namespace.kubectl("exec", "pinging", "--", "cat", "/proc/sys/net/ipv4/ping_group_range").split()
    assert first == "0" and int(last) >= 65534
