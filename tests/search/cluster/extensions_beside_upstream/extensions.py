"""Registers each kind of extension in an apiserver, lets the apiserver call it, and returns the results."""

import base64
import itertools
import json
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from tests.search.cluster.extensions_beside_upstream.servers import Api, Reply
from tests.support.programs.etcd_cluster import until

ADMISSION = "/apis/admissionregistration.k8s.io/v1"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
API_SERVICES = "/apis/apiregistration.k8s.io/v1/apiservices"
WORKS, FAILS, DENIES = "works", "fails", "denies"
_numbers = itertools.count()


@dataclass(frozen=True)
class Target:
    port: int
    bundle: bytes

    @property
    def client(self) -> dict[str, Any]:
        service = {"namespace": "default", "name": "hook", "port": self.port}
        return {"service": service, "caBundle": base64.b64encode(self.bundle).decode()}


def respond_properly(path: str, review: Any) -> Reply:
    """Plays an admission webhook and an extension apiserver."""
    if review:
        answer = {**review, "request": None, "response": {"uid": review["request"]["uid"], "allowed": True}}
    else:
        version = "/".join(path.split("/")[2:4])
        answer = {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": version, "resources": []}
    return Reply(json.dumps(answer).encode())


def call_admission(api: Api, targets: Sequence[Target], kind: str = "validating", version: str = "v1") -> list[str]:
    """A further webhook without a server shows when the configuration is active."""
    prefix = f"c{next(_numbers)}"
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"], "operations": ["CREATE"]}
    common = {"rules": [rule], "sideEffects": "None", "admissionReviewVersions": [version], "timeoutSeconds": 30}
    webhooks = [
        {"name": f"w{n}.example.test", "clientConfig": each.client, "objectSelector": {"matchLabels": {prefix: f"{n}"}}}
        for n, each in enumerate([*targets, Target(1, b"")])
    ]
    path = f"{ADMISSION}/{kind}webhookconfigurations"
    api.create(path, {"metadata": {"name": prefix}, "webhooks": [common | each for each in webhooks]})

    def call(number: int) -> str:
        sent = {"metadata": {"name": "a", "labels": {prefix: str(number)}}, "data": {"a": "1"}}
        status, answer = api.send("POST", "/api/v1/namespaces/default/configmaps?dryRun=All", sent)
        if status == 201:
            return WORKS if answer.get("data") == sent["data"] else f"{WORKS}: {answer.get('data')}"
        return f"{DENIES}: {status}" if "denied the request" in answer.get("message", "") else FAILS

    until(lambda: call(len(targets)) == FAILS, "the webhooks")
    results = [call(number) for number in range(len(targets))]
    api.send("DELETE", f"{path}/{prefix}")
    return results


def call_conversion(api: Api, targets: Sequence[Target], version: str = "v1") -> list[str]:
    return [_convert(api, target, version) for target in targets]


def _convert(api: Api, target: Target, version: str) -> str:
    group = f"g{next(_numbers)}.example.test"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": group,
        "scope": "Cluster",
        "names": {"plural": "things", "kind": "Thing"},
        "versions": [
            {"name": name, "served": True, "storage": name == "v1", "schema": schema} for name in ("v1", "v2")
        ],
        "conversion": {
            "strategy": "Webhook",
            "webhook": {"clientConfig": target.client, "conversionReviewVersions": [version]},
        },
    }
    if api.send("POST", DEFINITIONS, {"metadata": {"name": f"things.{group}"}, "spec": spec})[0] != 201:
        return FAILS
    thing = {"apiVersion": f"{group}/v1", "kind": "Thing", "metadata": {"name": "a", "labels": {"a": "1"}}, "size": 1}
    until(lambda: api.send("POST", f"/apis/{group}/v1/things", thing)[0] in (201, 500), "the definition")
    status, answer = api.send("GET", f"/apis/{group}/v2/things/a")
    return f"{WORKS}: {answer.get('size')} {answer['metadata'].get('labels')}" if status == 200 else FAILS


def call_apiservers(api: Api, targets: Sequence[Target]) -> list[str]:
    """Upstream's check of the availability does not verify the certificate, so a request decides."""
    groups = [f"g{next(_numbers)}.example.test" for _ in targets]
    for group, target in zip(groups, targets, strict=True):
        spec = {"group": group, "version": "v1", "groupPriorityMinimum": 100, "versionPriority": 1, **target.client}
        api.create(API_SERVICES, {"metadata": {"name": f"v1.{group}"}, "spec": spec})
    results = [_call_apiserver(api, group) for group in groups]
    for group in groups:
        api.send("DELETE", f"{API_SERVICES}/v1.{group}")
    return results


def _call_apiserver(api: Api, group: str) -> str:
    def is_checked() -> bool:
        """A check that has timed out on a busy machine is no verdict."""
        conditions = api.send("GET", f"{API_SERVICES}/v1.{group}")[1].get("status", {}).get("conditions")
        return bool(conditions) and not re.search("no response within|[Tt]imeout|deadline", conditions[0]["message"])

    until(is_checked, "the check of the APIService")
    return WORKS if api.send("GET", f"/apis/{group}/v1/things")[0] == 200 else FAILS
