"""Compares our default roles and our names of admission plugins and gates with those of kube-apiserver 1.34.3."""

from collections.abc import Iterable, Iterator

import orjson
import pytest

from k8sfromscratch.api.enablement import load_feature_gates
from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.apiserver.admission.decisions.chain import NOT_SUPPORTED, UnknownPlugin, build_chain
from k8sfromscratch.components.apiserver.bootstrap.rbac import POLICY
from tests.support.recorded import generated

RECORDED = orjson.loads((generated.RECORDED / "defaults.json").read_bytes())

LATER_ROLES = {
    "system:cluster-trust-bundle-discovery",
    "system:controller:device-taint-eviction-controller",
    "system:controller:podcertificaterequestcleaner",
    "system:controller:storage-version-migrator-controller",
}
"""Roles and bindings of features that are off by default in the recorded release."""
OWN_ROLES = {"system:controller:config-history-controller", "system:controller:start-order-controller"}
"""Roles and bindings of controllers that upstream does not have."""
EXTRA = {
    "system:kube-scheduler": {
        "resourceclaims.resource.k8s.io": "create delete",
        "resourceclaims/binding.resource.k8s.io": "patch update",
        "devicetaintrules.resource.k8s.io": "get list watch",
    },
    "system:node": {
        "clustertrustbundles.certificates.k8s.io": "get list watch",
        "podcertificaterequests.certificates.k8s.io": "create get list watch",
    },
    "system:controller:pvc-protection-controller": {"persistentvolumeclaims/status": "update"},
    "system:controller:resource-claim-controller": {"resourceclaims/binding.resource.k8s.io": "patch update"},
}
"""The verbs that features of later releases need, by role and resource."""
REMOVED_GATES = {"InTreePluginPortworxUnregister", "UserNamespacesPodSecurityStandards"}
"""The release that we serve rejects them too."""


def list_facts(objects: Iterable[Object]) -> Iterator[tuple[str, ...]]:
    """Yields (kind, namespace, name, …) for each single right, subject and label, regardless of how rules group them."""
    for obj in objects:
        metadata = obj["metadata"]
        key = obj["kind"], metadata.get("namespace", ""), metadata["name"]
        others = {part: obj.get(part) for part in ("aggregationRule", "roleRef")}
        for value in (others, metadata["labels"], metadata["annotations"], *obj.get("subjects", ())):
            yield *key, orjson.dumps(value, option=orjson.OPT_SORT_KEYS).decode()
        for rule in obj.get("rules") or ():
            targets = rule.get("nonResourceURLs") or [
                f"{resource}.{group}".removesuffix(".") + f" {name}".rstrip()
                for group in rule["apiGroups"]
                for resource in rule["resources"]
                for name in rule.get("resourceNames") or [""]
            ]
            yield from ((*key, target, verb) for target in targets for verb in rule["verbs"])


def test_the_default_roles_and_bindings_are_upstreams() -> None:
    ours = set(list_facts(obj for _, obj in POLICY if obj["metadata"]["name"] not in LATER_ROLES | OWN_ROLES))
    theirs = set(list_facts(RECORDED["policy"]))
    assert theirs - ours == set()
    assert ours - theirs == {
        ("ClusterRole", "", name, target, verb)
        for name, rights in EXTRA.items()
        for target, verbs in rights.items()
        for verb in verbs.split()
    }


@pytest.mark.parametrize("name", RECORDED["plugins"])
def test_each_admission_plugin_can_be_disabled_and_is_enabled_or_refused(name: str) -> None:
    assert name not in build_chain(lambda: "a", disable=[name]).names
    if name in NOT_SUPPORTED:
        with pytest.raises(UnknownPlugin, match=f'"{name}" is not supported'):
            build_chain(lambda: "a", enable=[name])
    elif name != "EventRateLimit":  # it needs a configuration
        build_chain(lambda: "a", enable=[name])


def test_all_feature_gates_are_known() -> None:
    assert set(RECORDED["gates"]) - load_feature_gates().keys() == REMOVED_GATES
