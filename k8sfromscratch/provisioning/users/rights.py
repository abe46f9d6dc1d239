"""Reads and writes the rights and the revocations of users in the API. All functions raise ApiFailure and OSError."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from k8sfromscratch.components.apiserver.decisions.authn import revocation
from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.machine_tool.apply import apply
from k8sfromscratch.provisioning.manifests.objects import MANAGER
from k8sfromscratch.provisioning.model.sections.users import User
from k8sfromscratch.provisioning.users.decisions import bindings

REVOKED: Object = {
    "apiVersion": "v1",
    "kind": "ConfigMap",
    "metadata": {"name": revocation.USERS, "namespace": revocation.NAMESPACE},
}


@dataclass(frozen=True)
class Update:
    """`revocations` is the data of the ConfigMap if it must change."""

    revocations: Mapping[str, str] | None
    writes: Sequence[Object]
    deletions: Sequence[Object]

    def list_users(self) -> set[str]:
        return set(map(bindings.find_owner, (*self.writes, *self.deletions))) - {""}


def compare(api: Api, users: Sequence[User], revocations: Mapping[str, str]) -> Update:
    live = [
        found | {"apiVersion": f"{bindings.GROUP}/v1", "kind": kind}
        for kind, plural in bindings.PLURALS.items()
        for found in api.list_items(f"/apis/{bindings.GROUP}/v1/{plural}?labelSelector={bindings.LABEL}")
        if found["metadata"]["name"].startswith("kfs:")  # a user's copy under another name stays
    ]
    data = {revocation.build_user_key(name): entry for name, entry in revocations.items()}
    present = (api.get(REVOKED) or {}).get("data") or {}
    is_current = data.items() <= present.items()
    return Update(None if is_current else data, *bindings.compare(bindings.build_objects(users), live))


def write(api: Api, update: Update) -> None:
    """Takes rights away before it grants others."""
    if update.revocations is not None:
        apply(api, REVOKED | {"data": update.revocations}, MANAGER)
    for live in update.deletions:
        if live["kind"] == "Role":
            api.request("DELETE", str(api.locate(bindings.RECORD)))
        api.request("DELETE", str(api.locate(live)))
    for manifest in update.writes:
        if name := manifest["metadata"].get("namespace"):
            namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}
            if api.get(namespace) is None:
                api.request("POST", "/api/v1/namespaces", namespace)
        apply(api, manifest, MANAGER)
