"""The hints of EndpointSlices follow the zones of the nodes."""

from k8sfromscratch import Cluster

APPLICATION = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 4
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {nodeName: node-1, containers: [{name: web, image: nginx}]}
---
apiVersion: v1
kind: Service
metadata: {name: web, annotations: {service.kubernetes.io/topology-mode: Auto}}
spec: {selector: {app: web}, ports: [{port: 80}], trafficDistribution: PreferSameNode}
"""


def test_hints_appear_and_disappear_with_the_zones_of_the_nodes() -> None:
    with Cluster(nodes=2) as cluster:

        def set_zones(*zones: str) -> list[str]:
            """Returns the hints after the change."""
            for number, zone in enumerate(zones, 1):
                labels = {"topology.kubernetes.io/zone": zone}
                cluster.apply(
                    {"apiVersion": "v1", "kind": "Node", "metadata": {"name": f"node-{number}", "labels": labels}}
                )
            cluster.advance(seconds=5)
            (found,) = cluster.list("endpointslices", selector="kubernetes.io/service-name=web")
            return sorted(str(endpoint.get("hints")) for endpoint in found["endpoints"] or ())

        cluster.apply(APPLICATION)
        cluster.wait_for("deployment/web", "Available")
        assert set_zones("a", "b") == [str({"forZones": [{"name": zone}]}) for zone in "aabb"]
        assert set_zones("a", "a") == ["None"] * 4
        events = {(event["reason"], event["message"]) for event in cluster.list("events")}
    assert ("TopologyAwareHintsEnabled", "Topology Aware Hints has been enabled, addressType: IPv4") in events
    assert ("TopologyAwareHintsDisabled", "Nodes only ready in one zone, addressType: IPv4") in events
