"""A new start corrects the system workloads that an earlier release has stored, and keeps a user's changes."""

from k8sfromscratch import Cluster
from k8sfromscratch.embedded.system_workloads import ADDON_TOLERATIONS, NAMESPACE

ALL_TAINTS = [{"operator": "Exists"}]


def read_tolerations(deployment):
    return deployment["spec"]["template"]["spec"]["tolerations"]


def test_only_the_earlier_tolerations_are_replaced(tmp_path):
    own = [*ALL_TAINTS, {"key": "mine", "operator": "Exists"}]
    with Cluster(nodes=1, data_dir=tmp_path) as cluster:
        for name, tolerations in (("coredns", own), ("metrics-server", ALL_TAINTS)):
            cluster.wait_for(f"deployment/{name}", "exists", namespace=NAMESPACE)
            patch = {"spec": {"template": {"spec": {"tolerations": tolerations}}}}
            cluster.patch(f"deployment/{name}", patch, namespace=NAMESPACE)
    with Cluster(nodes=1, data_dir=tmp_path) as cluster:
        cluster.wait_for(
            "deployment/metrics-server", lambda obj: read_tolerations(obj) == ADDON_TOLERATIONS, namespace=NAMESPACE
        )
        assert read_tolerations(cluster.get("deployment/coredns", namespace=NAMESPACE)) == own
