"""PodTopologyLabels. Upstream's 1.34.3 with the gate PodTopologyLabelsAdmission sets the same labels."""

import pytest

from k8sfromscratch.api.objects import Object
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

DEFAULT = "/api/v1/namespaces/default"
ZONE = "topology.kubernetes.io/zone"
OWN, TOPOLOGY = {ZONE: "own", "app": "web"}, {ZONE: "z", "topology.kubernetes.io/region": "r"}
NODE = {"kind": "Node", "name": "n"}


async def create_node_and_pod(api: Api, **spec: str) -> None:
    node = {"metadata": {"name": "n", "labels": {**TOPOLOGY, "kubernetes.io/hostname": "n"}}}
    await api.json("POST", "/api/v1/nodes", node, status=201)
    await api.server.feed.caught_up()
    pod = {"metadata": {"name": "p", "labels": OWN}, "spec": {"containers": [{"name": "c", "image": "i"}], **spec}}
    await api.json("POST", f"{DEFAULT}/pods", pod, status=201)


def test_a_pod_with_a_node_name_gets_the_labels_only_at_its_creation(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await create_node_and_pod(api, nodeName="n")
        pod = await api.json("GET", f"{DEFAULT}/pods/p")
        assert pod["metadata"]["labels"] == OWN | TOPOLOGY
        pod["metadata"]["labels"] = OWN
        assert (await api.json("PUT", f"{DEFAULT}/pods/p", pod))["metadata"]["labels"] == OWN

    with_api(main)


@pytest.mark.parametrize(
    ("path", "target", "labels", "status", "added"),
    [
        ("pods/p/binding", NODE, {}, 201, TOPOLOGY),
        ("pods/p/binding", NODE, {"x": "y", ZONE: "other"}, 201, {"x": "y", **TOPOLOGY}),
        ("pods/p/binding", {"name": "n"}, {}, 201, {}),
        ("pods/p/binding", {**NODE, "name": "missing"}, {}, 201, {}),
        ("bindings", NODE, {}, 201, {}),
        ("pods/p/binding", NODE, {"x": 1}, 400, {}),
        ("pods/p/binding", NODE, {"!": "!"}, 422, {}),  # upstream stores the invalid label
    ],
)
def test_a_binding_adds_labels(
    with_api: RunWithApi, path: str, target: Object, labels: Object, status: int, added: dict[str, str]
) -> None:
    async def main(api: Api) -> None:
        await create_node_and_pod(api)
        binding = {"metadata": {"name": "p", "labels": labels}, "target": target}
        await api.json("POST", f"{DEFAULT}/{path}", binding, status=status)
        assert (await api.json("GET", f"{DEFAULT}/pods/p"))["metadata"]["labels"] == OWN | added

    with_api(main)
