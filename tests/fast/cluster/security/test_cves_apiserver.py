"""Published vulnerabilities of Kubernetes that concern the apiserver.

Each test sends what the vulnerability describes, in a small and harmless form. docs/appendix/vulnerabilities.md lists those that tests
of other directories cover.
"""

import asyncio
import base64
import logging
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from k8sfromscratch.client.https import HttpsTransport
from k8sfromscratch.component_base.http.messages import Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.components.apiserver.admission.decisions.chain import UnknownPlugin, build_chain
from k8sfromscratch.core.identity.access import UserInfo
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

pytestmark = pytest.mark.default_objects

Run = Callable[[Callable[[Any], Awaitable[None]]], None]

PODS = "/api/v1/namespaces/default/pods"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
GROUP = "/apis/example.com/v1"
ANN = UserInfo("ann", ("system:authenticated",))


async def define(api: Api, plural: str, *, namespaced: bool) -> None:
    """Adds a custom resource and waits until the apiserver serves it."""
    kind = plural.removesuffix("s").capitalize()
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    definition = {
        "metadata": {"name": f"{plural}.example.com"},
        "spec": {
            "group": "example.com",
            "scope": "Namespaced" if namespaced else "Cluster",
            "names": {"plural": plural, "kind": kind},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        },
    }
    path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
    await api.json("POST", path, definition, status=201)
    async with api.watch(path, fieldSelector=f"metadata.name={plural}.example.com") as events:
        conditions: list[Any] = []
        while not any(each["type"] == "Established" and each["status"] == "True" for each in conditions):
            conditions = (await events.next())["object"].get("status", {}).get("conditions") or []


def named(kind: str, name: str) -> dict[str, Any]:
    return {"apiVersion": "example.com/v1", "kind": kind, "metadata": {"name": name}}


async def allow(api: Api, resource: str, *, namespace: str = "") -> None:
    """Lets ann do everything with one resource of example.com, in one namespace or in all."""
    kind, base = ("Role", f"{RBAC}/namespaces/{namespace}") if namespace else ("ClusterRole", RBAC)
    rule = {"apiGroups": ["example.com"], "resources": [resource], "verbs": ["*"]}
    await api.json("POST", f"{base}/{kind.lower()}s", {"metadata": {"name": "ann"}, "rules": [rule]}, status=201)
    subject = {"kind": "User", "apiGroup": "rbac.authorization.k8s.io", "name": "ann"}
    role = {"kind": kind, "apiGroup": "rbac.authorization.k8s.io", "name": "ann"}
    binding = {"metadata": {"name": "ann"}, "subjects": [subject], "roleRef": role}
    await api.json("POST", f"{base}/{kind.lower()}bindings", binding, status=201)
    await api.server.feed.caught_up()


def test_cve_2022_3162_a_path_from_one_custom_resource_to_another(with_api: RunWithApi) -> None:
    """Users with access to one custom resource in all namespaces could read another one of the same group."""

    async def main(api: Api) -> None:
        await define(api, "gadgets", namespaced=True)
        await define(api, "secretwidgets", namespaced=True)
        await api.json("POST", f"{GROUP}/namespaces/default/secretwidgets", named("Secretwidget", "w"), status=201)
        await allow(api, "gadgets")
        assert (await api.request("GET", f"{GROUP}/gadgets", user=ANN)).status == 200
        assert (await api.request("GET", f"{GROUP}/secretwidgets", user=ANN)).status == 403
        for path in ("gadgets/../secretwidgets", "namespaces/../secretwidgets/default", "namespaces/../gadgets/../w"):
            response = await api.request("GET", f"{GROUP}/{path}", user=ANN)
            assert response.status in (403, 404), path

    with_api(main)


def test_cve_2019_11247_a_cluster_scoped_object_by_a_namespaced_path(with_api: RunWithApi) -> None:
    """A role in one namespace would then give access to objects of the whole cluster."""

    async def main(api: Api) -> None:
        await define(api, "planets", namespaced=False)
        await api.json("POST", f"{GROUP}/planets", named("Planet", "earth"), status=201)
        await allow(api, "planets", namespace="default")
        for method, name in (("GET", "/earth"), ("DELETE", "/earth"), ("GET", "")):
            response = await api.request(method, f"{GROUP}/namespaces/default/planets{name}", user=ANN)
            assert response.status in (403, 404), method
        assert (await api.request("GET", f"{GROUP}/planets/earth")).status == 200

    with_api(main)


def test_cve_2019_11253_and_2019_11254_yaml_that_grows_when_it_is_parsed(with_api: RunWithApi) -> None:
    """The apiserver limits the part of a document that comes from aliases."""

    async def main(api: Api) -> None:
        aliases = [f"a{n}: &a{n} [{', '.join([f'*a{n - 1}'] * 9)}]" for n in range(1, 12)]
        body = "\n".join(["metadata: {name: a}", "a0: &a0 [x, x, x, x, x, x, x, x, x]", *aliases]).encode()
        path, headers = "/api/v1/namespaces/default/configmaps", {"content-type": "application/yaml"}
        refused = await api.json("POST", path, body, headers=headers, status=400)
        assert "document contains excessive aliasing" in refused["message"]

    with_api(main)


def test_cve_2023_2431_a_seccomp_profile_without_a_name(with_api: RunWithApi) -> None:
    """The container would run without any profile."""

    async def main(api: Api) -> None:
        for profile in ({"type": "Localhost"}, {"type": "Localhost", "localhostProfile": ""}):
            container = {"name": "app", "image": "i", "securityContext": {"seccompProfile": profile}}
            pod = {"metadata": {"name": "a"}, "spec": {"containers": [container]}}
            refused = await api.json("POST", PODS, pod, status=422)
            assert "localhostProfile" in refused["message"]

    with_api(main)


def test_cve_2020_8552_requests_that_fill_the_memory_with_metrics(with_api: RunWithApi) -> None:
    """Each verb and path that a client invents became a time series."""

    async def main(api: Api) -> None:
        def count() -> int:
            return sum(len(metric.samples) for metric in api.server.metrics.registry.collect())

        async def ask(word: str) -> None:
            for path in (f"/{word}", f"/apis/{word}/v1/{word}", f"/api/v1/{word}", f"{PODS}/a/{word}"):
                await api.request("GET", path)
            await api.request(word.upper(), PODS)

        await ask("first")
        before = count()
        for number in range(20):
            await ask(f"word{number}")
        assert count() == before

    with_api(main)


def test_cve_2019_11250_and_2020_8565_tokens_in_logs(with_api: RunWithApi, caplog: pytest.LogCaptureFixture) -> None:
    """Neither our client nor the apiserver writes a bearer token, even if everything is logged."""
    seen = []

    async def answer(request: Any) -> Response:
        seen.append(request.headers["authorization"])
        logging.getLogger("test").debug("%s", request)
        return Response(403, b"{}", "application/json")

    async def send() -> None:
        server = await serve(answer, host="127.0.0.1", port=0)
        transport = HttpsTransport(f"http://127.0.0.1:{server.port}", token="secret-token")
        await transport.request("GET", "/")
        await transport.close()
        await server.close(grace_s=0)

    async def main(api: Api) -> None:
        await api.request("GET", "/api/v1/nodes", headers={"authorization": "Bearer secret-token"}, user=None)

    with caplog.at_level(logging.DEBUG):
        asyncio.run(send())
        with_api(main)
    assert seen == ["Bearer secret-token"]
    assert caplog.records and "secret-token" not in caplog.text


def test_cve_2023_2727_a_policy_for_images_that_does_not_see_all_containers() -> None:
    """The plugin is not supported. The apiserver rejects it instead of running without it."""
    with pytest.raises(UnknownPlugin, match="ImagePolicyWebhook"):
        build_chain(lambda: "abcde", enable=["ImagePolicyWebhook"])


async def refuse_secrets(api: Api) -> None:
    """Limits the pods of the default service account to the Secrets that it lists. It lists none."""
    annotations = {"kubernetes.io/enforce-mountable-secrets": "true"}
    path, patch = "/api/v1/namespaces/default/serviceaccounts/default", {"metadata": {"annotations": annotations}}
    await api.json("PATCH", path, patch, headers={"content-type": "application/merge-patch+json"}, status=200)
    await api.server.feed.caught_up()


def test_cve_2024_3177_secrets_by_env_from_in_spite_of_the_service_account(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await refuse_secrets(api)
        container = {"name": "app", "image": "i", "envFrom": [{"secretRef": {"name": "s"}}]}
        refused = await api.json(
            "POST", PODS, {"metadata": {"name": "a"}, "spec": {"containers": [container]}}, status=403
        )
        assert "enforce-mountable-secrets" in refused["message"]

    with_api(main)


def test_cve_2023_2728_secrets_of_ephemeral_containers_in_spite_of_the_service_account(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json(
            "POST",
            PODS,
            {"metadata": {"name": "a"}, "spec": {"containers": [{"name": "app", "image": "i"}]}},
            status=201,
        )
        await refuse_secrets(api)
        container = {
            "name": "debug",
            "image": "i",
            "env": [{"name": "S", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}}],
        }
        patch, headers = (
            {"spec": {"ephemeralContainers": [container]}},
            {"content-type": "application/strategic-merge-patch+json"},
        )
        refused = await api.json("PATCH", f"{PODS}/a/ephemeralcontainers", patch, headers=headers, status=403)
        assert "enforce-mountable-secrets" in refused["message"]

    with_api(main)


def test_cve_2021_25737_an_endpoint_slice_that_leads_to_the_node_itself(with_api: RunWithApi) -> None:
    """kube-proxy would send connections of pods to services that listen only on the node's loopback or link-local
    addresses.
    """

    async def main(api: Api) -> None:
        path = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
        good = {
            "metadata": {"name": "a"},
            "addressType": "IPv4",
            "endpoints": [{"addresses": ["192.0.2.1"]}],
            "ports": [],
        }
        await api.json("POST", path, good, status=201)
        for address in ("127.0.0.1", "169.254.169.254"):
            bad = {**good, "endpoints": [{"addresses": [address]}]}
            await api.json("POST", path, {**bad, "metadata": {"name": "b"}}, status=422)
            await api.json("PUT", f"{path}/a", bad, status=422)

    with_api(main)


def test_cve_2020_8564_the_content_of_a_malformed_docker_configuration(
    with_api: RunWithApi, caplog: pytest.LogCaptureFixture
) -> None:
    """Neither the answer nor the log contains it."""

    async def main(api: Api) -> None:
        secret = {
            "metadata": {"name": "a"},
            "type": "kubernetes.io/dockerconfigjson",
            "stringData": {".dockerconfigjson": '{"auths": "my-password'},
        }
        refused = await api.json("POST", "/api/v1/namespaces/default/secrets", secret, status=422)
        encoded = base64.b64encode(secret["stringData"][".dockerconfigjson"].encode()).decode()
        for text in (str(refused), caplog.text):
            assert "my-password" not in text and encoded not in text

    with caplog.at_level(logging.DEBUG):
        with_api(main)


def test_cve_2019_1002100_a_json_patch_of_very_many_operations(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        path, headers = (
            "/api/v1/namespaces/default/serviceaccounts/default",
            {"content-type": "application/json-patch+json"},
        )
        patch = [{"op": "test", "path": "/kind", "value": "ServiceAccount"}] * 10_001
        refused = await api.json("PATCH", path, patch, headers=headers, status=413)
        assert "allowed maximum operations" in refused["message"]

    with_api(main)
