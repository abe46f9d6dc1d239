"""A user edits the configuration of the cluster's DNS."""

import json

import pytest

from tests.support.provisioner.lab.fixtures import Lab, Namespace
from tests.support.provisioner.lab.workloads import idle

pytestmark = pytest.mark.machine

STUB_DOMAIN = """
corp.example:53 {
    forward . 127.0.0.1:5353
}
corp.example:5353 {
    hosts {
        192.0.2.7 www.corp.example
    }
}
"""


def test_a_stub_domain_in_the_config_map_resolves_without_a_restart(lab: Lab, namespace: Namespace) -> None:
    def configure(text: str) -> None:
        patch = json.dumps({"data": {"Corefile": text}})
        lab.kubectl("--namespace=kube-system", "patch", "configmap", "coredns", "--patch", patch)

    namespace.apply(idle("client", node=lab.workers[0]))
    corefile = lab.get("--namespace=kube-system", "configmap", "coredns")["data"]["Corefile"]
    configure(corefile + STUB_DOMAIN)
    try:
        namespace.kubectl("wait", "pod/client", "--for=condition=Ready", "--timeout=60s", timeout_s=70)
        loop = "for i in $(seq 500); do nslookup www.corp.example. && exit 0; sleep 0.2; done; exit 1"
        assert "192.0.2.7" in namespace.kubectl("exec", "client", "--", "sh", "-c", loop, timeout_s=150)
        assert "Address" in namespace.kubectl(
            "exec", "client", "--", "nslookup", "kubernetes.default.svc.cluster.local"
        )
    finally:
        configure(corefile)
