"""Going back to earlier add-ons deletes the admission policies that only the later ones have."""

from pathlib import Path

from k8sfromscratch import Cluster
from k8sfromscratch.machine_tool import objects
from k8sfromscratch.machine_tool.api import Api, Object, read_manifests
from k8sfromscratch.provisioning.files import render


def test_going_back_deletes_only_the_policies_of_the_later_addons() -> None:
    def list_policies(name: str) -> list[Object]:
        manifests = read_manifests(render(f"manifests/{name}.yaml.j2", image="addons"))
        return [each for each in manifests if each["kind"] in objects.POLICIES]

    kept, later = list_policies("ingress"), list_policies("local-path")[-2:]
    copied = {objects.ANNOTATION: "0123", objects.LAST_APPLIED: "{}"}
    users = [kept[0] | {"metadata": each} for each in ({"name": "own"}, {"name": "copied", "annotations": copied})]
    with Cluster(nodes=0) as cluster:
        api = Api(Path(cluster.kubeconfig))
        assert len(list(objects.converge(api, [*kept, *later], is_dry=False))) == 6
        for policy in users:
            api.request("POST", str(api.collection(policy)), policy)
        objects.remove_policies(api, kept)
        assert [each for each in (*kept, *later, *users) if api.get(each) is None] == later
