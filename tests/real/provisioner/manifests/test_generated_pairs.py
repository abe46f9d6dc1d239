"""Applying one version of `manifests` and then another gives what only the second one gives, and the plan shows how."""

import json
import re
from collections.abc import Callable
from pathlib import Path

import pytest

from k8sfromscratch import Cluster
from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.provisioning.manifests.objects import RELEASE, Reference, refer_to
from k8sfromscratch.provisioning.manifests.releases import KEEP
from k8sfromscratch.provisioning.manifests.steps import Change, Manifests
from tests.support.effort import choose
from tests.support.manifest_pairs import BUILDERS, NAMESPACES, write_version
from tests.support.programs.clients import HELM_PACKAGES
from tests.support.provisioner.manifests.manifest_data import use_helm
from tests.support.seeds import list_seeds

COUNTERS = ("deployment.kubernetes.io/revision", "deprecated.daemonset.template.generation")
OF_JOBS = ("controller-uid", "job-name")
"""The apiserver gives these labels to a Job that has no others. They stay when its manifest gets labels."""
CLAIM = "PersistentVolumeClaim"
UID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")


def read_objects(api: Api) -> dict[Reference, Object]:
    stubs = [
        {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": namespace}}
        for name, (version, kind, _) in BUILDERS.items()
        for namespace in NAMESPACES
    ]
    return {refer_to(api, stub): live for stub in stubs if (live := api.get(stub))}


def select_content(live: Object) -> Object:
    """Omits what differs between two new clusters too, and the annotation that protects a claim from Helm."""
    content = json.loads(UID.sub("uid", json.dumps(live)))
    labels = content["metadata"].get("labels", {})
    annotations = content["metadata"].get("annotations", {})
    content["metadata"] = {
        "labels": {key: labels[key] for key in labels if not key.endswith(OF_JOBS)},
        "annotations": {key: annotations[key] for key in annotations if key not in (*COUNTERS, *KEEP)},
    }
    content.pop("status", None)
    if content["kind"] == "Service":
        spec = content["spec"]
        for holder, key in ((spec, "healthCheckNodePort"), *((port, "nodePort") for port in spec.get("ports", ()))):
            if key in holder:
                holder[key] = "allocated"
        if spec.get("clusterIP", "None") != "None":
            spec["clusterIP"] = spec["clusterIPs"] = "allocated"
    return content


def is_named(reference: Reference, versions: list[Object], plan: list[Change]) -> bool:
    """The plan names the object, or creates or deletes its whole release."""
    names = {live["metadata"].get("annotations", {}).get("meta.helm.sh/release-name") for live in versions}
    return any(
        change.subject == reference
        or str(reference) in change.reason
        or (change.subject.kind == RELEASE and change.subject.name in names and change.action != "update")
        for change in plan
    )


@pytest.mark.parametrize("seed", list_seeds(choose(2, search=100)))
@pytest.mark.parametrize("major", HELM_PACKAGES, ids="helm{}".format)
def test_the_result_does_not_depend_on_the_earlier_version(
    needs: Callable[..., None], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, major: str, seed: int
) -> None:
    needs("kubectl")
    monkeypatch.setenv("HOME", str(tmp_path))
    use_helm(major, tmp_path, monkeypatch)
    seed = 2 * seed + int(major) % 2  # each Helm gets other pairs
    first = write_version(seed, tmp_path / "first", is_second=False)
    second = write_version(seed, tmp_path / "second", is_second=True)
    with Cluster(nodes=0) as cluster:
        Manifests(Path(cluster.kubeconfig), second).apply(prune=False)
        expected = read_objects(Api(Path(cluster.kubeconfig)))
    with Cluster(nodes=0) as cluster:
        api = Api(Path(cluster.kubeconfig))
        Manifests(Path(cluster.kubeconfig), first).apply(prune=False)
        before = read_objects(api)
        manifests = Manifests(Path(cluster.kubeconfig), second)
        plan = manifests.plan()
        if seed % 3 == 0:
            manifests.apply(prune=False)  # as before the user's confirmation
            for change in plan:
                if change.action == "replace":
                    assert (
                        api.get(before[change.subject])["metadata"]["uid"] == before[change.subject]["metadata"]["uid"]
                    )
        manifests.apply(prune=True)
        after = read_objects(api)
        assert manifests.plan() == []

    claims = {reference for reference in before if reference.kind == CLAIM}
    assert set(after) == set(expected) | claims
    for reference in expected:
        assert select_content(after[reference]) == select_content(expected[reference]), reference
    replaced = {change.subject for change in plan if change.action == "replace"}
    for reference in {*before, *after}:
        versions = [objects[reference] for objects in (before, after) if reference in objects]
        if len(versions) == 1 or select_content(versions[0]) != select_content(versions[1]):
            assert is_named(reference, versions, plan), reference
        is_new = len({live["metadata"]["uid"] for live in versions}) > 1
        assert is_new == (reference in replaced), reference
