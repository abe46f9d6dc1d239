"""The test pods connect only when the controllers have done their part."""

from k8sfromscratch.machine_tool.pod_test import list_serving_nodes
from tests.fast.provisioner.machine_tool.test_nodes import Running
from tests.fast.provisioner.machine_tool.test_nodes import running as running
from tests.support.programs.etcd_cluster import until

SERVICE = "{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}"


def test_only_nodes_with_a_ready_pod_serve(running: Running) -> None:
    running.cluster.apply(SERVICE)
    assert list_serving_nodes(running.api, "default", "web") == set()
    running.start_web()
    until(lambda: list_serving_nodes(running.api, "default", "web") == {running.first}, "an endpoint")
