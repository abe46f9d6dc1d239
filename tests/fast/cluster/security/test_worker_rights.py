"""Collects all credentials that a worker holds or can request, and compares their rights with docs/security.md.

    roles ──► the worker's certificates ─────────────────┐
          └─► manifests ──► service accounts of all pods ┴─► authorizers ──► admission ──► table

Each identity tries each verb on each resource, for objects that belong to another node or to a tenant. If the
authorizers allow a write and `build_foreign_objects` has such an object, the test sends the write.
"""

import asyncio
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml
from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from k8sfromscratch.api.errors import ApiError, Forbidden
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import CLUSTER_ROLES, NAMESPACES, RESOURCES, ROLES, find_kind
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.tls.pki import make_key
from k8sfromscratch.components.apiserver.decisions.authz.chain import AuthorizerChain
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.apiserver.server import ApiServer
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.identity.access import LOOPBACK, Attributes, UserInfo
from k8sfromscratch.core.lifecycle.renewal import find_certificate
from k8sfromscratch.machine_tool.api import read_manifests
from k8sfromscratch.machine_tool.layout import MANIFESTS
from k8sfromscratch.machine_tool.objects import is_removed
from k8sfromscratch.provisioning.files import render
from k8sfromscratch.roles import addons, node, pki
from tests.support.deploys.run import cluster_data, run_role
from tests.support.deploys.simulated_host import SimulatedHost
from tests.support.faults.virtual import run_virtual

PAGE = Path(__file__).resolve().parents[4] / "docs" / "security.md"
WORKER, OTHER = "worker-1", "foreign"
NAMESPACE_NAMES = ("tenant", "kube-system", "kube-node-lease")
READS = ("get", "list", "watch")
VERBS = (*READS, "create", "update", "patch", "delete", "deletecollection", "bind", "escalate", "impersonate", "sign")
ANYONE = UserInfo("anyone", ("system:authenticated", "system:serviceaccounts"))


@pytest.fixture(scope="module")
def machines(tmp_path_factory: pytest.TempPathFactory) -> tuple[SimulatedHost, SimulatedHost]:
    directory = tmp_path_factory.mktemp("lab")
    data = cluster_data(directory)
    master, worker = (
        SimulatedHost("master-1", "192.0.2.11", ["masters"], data),
        SimulatedHost(WORKER, "192.0.2.21", ["workers"], data),
    )
    run_role(pki.pki, worker, [master])
    run_role(node.node, worker, [master])
    run_role(addons.addons, master, [worker])
    return master, worker


def list_certificates(machine: SimulatedHost, usage: x509.ObjectIdentifier) -> Iterator[x509.Certificate]:
    """Yields the certificates with this usage whose key is on the machine."""
    for path, content in machine.files.items():
        if "PRIVATE KEY" in content or "client-key-data" in content:
            certificate = find_certificate(machine.files[re.sub(r"\.key$", ".crt", path)])
            assert certificate is not None, path
            if usage in certificate.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value:
                yield certificate


def list_users(worker: SimulatedHost, manifests: list[Object]) -> Iterator[UserInfo]:
    for certificate in list_certificates(worker, ExtendedKeyUsageOID.CLIENT_AUTH):
        (name,), groups = (
            [str(each.value) for each in certificate.subject.get_attributes_for_oid(oid)]
            for oid in (NameOID.COMMON_NAME, NameOID.ORGANIZATION_NAME)
        )
        yield UserInfo(name, (*groups, "system:authenticated"))
    for manifest in manifests:
        if template := (manifest.get("spec") or {}).get("template"):
            namespace, account = manifest["metadata"]["namespace"], template["spec"]["serviceAccountName"]
            groups = [*ANYONE.groups, f"system:serviceaccounts:{namespace}"]
            extra = {"authentication.kubernetes.io/node-name": (WORKER,)}
            yield UserInfo(f"system:serviceaccount:{namespace}:{account}", tuple(groups), extra=extra)


def build_foreign_objects() -> dict[str, Object]:
    """Returns objects by their resource, without a namespace."""
    size, modes = {"storage": "1Gi"}, ["ReadWriteOnce"]
    pool = {"name": "p", "generation": 1, "resourceSliceCount": 1}
    specs: dict[str, Object] = {
        "nodes": {},
        "pods": {"nodeName": OTHER, "containers": [{"name": "c", "image": "i"}]},
        "services": {"ports": [{"port": 80}]},
        "persistentvolumes": {"capacity": size, "accessModes": modes, "hostPath": {"path": "/data"}},
        "persistentvolumeclaims": {"accessModes": modes, "resources": {"requests": size}},
        "leases": {},
        "csinodes": {"drivers": []},
        "resourceslices": {"nodeName": OTHER, "driver": "d.example", "pool": pool},
    }
    return {plural: {"metadata": {"name": OTHER}, "spec": spec} for plural, spec in specs.items()}


class Trial:
    """An apiserver with the manifests and the foreign objects."""

    def __init__(self, server: ApiServer) -> None:
        self._server, self._authorizer = server, AuthorizerChain()
        self._objects = build_foreign_objects()
        self._resources = {(each.group, each.plural): each for each in reversed(RESOURCES)}

    def connect(self, user: UserInfo) -> Client:
        return Client(DirectTransport(self._server.handle, user))

    async def fill(self, manifests: list[Object]) -> None:
        client = self.connect(LOOPBACK)
        await client.create(NAMESPACES, {"metadata": {"name": "tenant"}})
        for manifest in manifests:
            if manifest["apiVersion"].startswith(("rbac.", "admissionregistration.")) or manifest["kind"] in (
                "Namespace",
                "StorageClass",
            ):
                await client.create(find_kind(manifest["apiVersion"], manifest["kind"]), manifest)
        for namespace in NAMESPACE_NAMES:
            account = {"metadata": {"name": "default"}}
            await client.create(self._resources["", "serviceaccounts"], account, namespace=namespace)
        for resource in self._resources.values():
            if resource.plural in self._objects:
                for namespace in NAMESPACE_NAMES if resource.namespaced else (None,):
                    await client.create(resource, self._objects[resource.plural], namespace=namespace)

    def list_requests(self) -> list[Attributes]:
        """Returns requests for all served resources, and for all else that any role names."""
        targets = {
            (group, "/".join(filter(None, (plural, subresource))), OTHER)
            for (group, plural), resource in self._resources.items()
            for subresource in ("", *resource.subresources)
        }
        rules = [
            rule
            for kind in (CLUSTER_ROLES, ROLES)
            for role in self._server.view.list(kind)
            for rule in role.get("rules") or ()
        ]
        for rule in rules:
            names = rule.get("resourceNames") or [OTHER]
            groups, paths = rule.get("apiGroups") or (), rule.get("resources") or ()
            targets.update((group, path, name) for group in groups for path in paths for name in names)
        requests = [Attributes(ANYONE, "get", path=url) for rule in rules for url in rule.get("nonResourceURLs") or ()]
        for group, path, name in sorted(targets):
            plural, _, subresource = path.partition("/")
            resource = self._resources.get((group, plural))
            for namespace in ("",) if resource and not resource.namespaced else NAMESPACE_NAMES:
                verbs = [verb for verb in VERBS if verb != "create" or name == OTHER]  # a create has no name
                requests += [
                    Attributes(ANYONE, verb, namespace, group, "", plural, subresource, name) for verb in verbs
                ]
        return [request for request in requests if not self._is_authorized(request)]

    def _is_authorized(self, request: Attributes) -> bool:
        return self._authorizer.authorize(request, self._server.view).allowed

    async def find_rights(self, user: UserInfo, requests: list[Attributes]) -> tuple[str, str]:
        """Returns what the user can read, and what it can write."""
        allowed = [a for each in requests if self._is_authorized(a := each._replace(user=user))]
        admitted = [a for a in allowed if a.verb in READS or await self._is_admitted(a)]
        return describe([a for a in admitted if a.verb in READS]), describe(
            [a for a in admitted if a.verb not in READS]
        )

    async def _is_admitted(self, a: Attributes) -> bool:
        if a.resource not in self._objects or a.name != OTHER or a.verb == "deletecollection":
            return True
        resource, client = self._resources[a.group, a.resource], self.connect(a.user)
        stored = await self.connect(LOOPBACK).get(resource, OTHER, a.namespace or None)
        stored["metadata"]["annotations"] = {"changed": "true"}
        try:
            if a.subresource == "eviction":
                eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": OTHER}}
                await client.create(
                    resource, eviction, namespace=a.namespace, name=OTHER, subresource="eviction", dry_run=True
                )
            elif a.verb == "create":
                made = self._objects[a.resource] | {"metadata": {"name": "new"}}
                await client.create(resource, made, namespace=a.namespace or None, dry_run=True)
            elif a.verb == "delete":
                await client.delete(resource, OTHER, a.namespace or None)
            elif a.verb == "update":
                await client.update(resource, stored, subresource=a.subresource)
            else:
                await client.patch(resource, OTHER, stored, a.namespace or None, subresource=a.subresource)
        except ApiError as error:
            if not isinstance(error, Forbidden) and "denied request" not in str(error):
                raise
            return False
        return True


def describe(requests: list[Attributes]) -> str:
    """Names each resource once: `pods`, `leases in kube-system` or `configmaps coredns in kube-system`."""

    def name(a: Attributes) -> str:
        return a.path or "/".join(filter(None, (a.resource, a.subresource)))

    everywhere = {name(a) for a in requests if a.name in ("", OTHER) and a.namespace in ("", "tenant")}
    limited = {
        f"{name(a)}{'' if a.name == OTHER else f' {a.name}'} in {a.namespace or 'the cluster'}"
        for a in requests
        if name(a) not in everywhere
    }
    return ", ".join(sorted(everywhere | limited)) or "nothing"


def test_a_worker_has_only_the_rights_of_the_list(machines: tuple[SimulatedHost, SimulatedHost]) -> None:
    master, worker = machines
    texts = [text for path, text in master.files.items() if path.startswith(MANIFESTS) and "gateway-api" not in path]
    texts.append(render("manifests/monitoring-access.yaml"))
    texts.append(render("manifests/monitoring.yaml.j2", image="i", configuration="", configuration_hash="", disk_gb=0))
    texts.append(render("manifests/metrics-server.yaml.j2", image="i"))  # it sends its token to each kubelet
    manifests = [manifest for text in texts for manifest in read_manifests(text) if not is_removed(manifest)]

    async def main(env: Env) -> list[str]:
        server = embedded(LocalStorage.memory(env), env, signing_key=make_key(), admission_plugins=["NodeRestriction"])
        await server.start()
        try:
            trial = Trial(server)
            await trial.fill(manifests)
            await asyncio.sleep(5)  # virtual time, in which the apiserver compiles the policies
            requests = trial.list_requests()
            rights = {user.name: await trial.find_rights(user, requests) for user in list_users(worker, manifests)}
        finally:
            await server.stop()
        return [f"| `{name}` | {reads} | {writes} |" for name, (reads, writes) in sorted(rights.items())]

    rows = run_virtual(main)
    assert rows == re.findall(r"^\| `system:.*", PAGE.read_text(), re.MULTILINE), "\n".join(rows)


def test_a_worker_can_serve_only_under_its_own_name_and_address(machines: tuple[SimulatedHost, SimulatedHost]) -> None:
    (certificate,) = list_certificates(machines[1], ExtendedKeyUsageOID.SERVER_AUTH)
    names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    assert {str(name.value) for name in names} == {WORKER, "192.0.2.21"}


def test_clients_of_the_registry_cannot_delete_images() -> None:
    configuration = yaml.safe_load(render("registry.yaml.j2", address="192.0.2.11", port=5000, pki="/pki"))
    assert configuration["storage"]["delete"] == {"enabled": False}
