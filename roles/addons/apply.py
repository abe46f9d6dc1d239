"""Creates or updates the objects in YAML files. Runs on a master.

    apply.py [--absent=NODE,…] MANIFESTS…    creates, updates and deletes objects, and prints `create Kind/name` for each
    apply.py --remove-policies DIRECTORY     deletes our admission policies that the manifests do not contain

A dry run sends this program and the wanted manifests to a master, and calls `converge` there.

Each object has an annotation with the hash of its manifest. Comparing it needs only one GET, and the apiserver's
defaults do not matter. Unchanged objects are not written. The program needs only PyYAML and the master's
super-admin.conf.

A manifest with the annotation `k8sfromscratch.io/removed` names an object of an add-on that is turned off.
It is deleted if it has a hash. An object without a hash was created by a user and remains. So does a
CustomResourceDefinition that still has objects.

A manifest with the annotation `k8sfromscratch.io/replaceable` is a default that users can replace: an object without a
hash, or that a user has applied with kubectl, remains as it is. With the value `edited`, this also applies to objects
that a user has changed in another way, such as `kubectl edit`. The program writes such objects as `kubectl apply
--server-side` does, so that a user's own manifest causes no conflict.

The replicas of an existing Deployment belong to the user. Of a Node, only the labels and taints that a manifest has
declared belong to this program (`build_node_patch`).
"""

import base64
import contextlib
import hashlib
import http.client
import json
import ssl
import sys
import tempfile
import time
import urllib.parse
import weakref
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import yaml

KUBECONFIG = Path("/etc/kubernetes/super-admin.conf")
ANNOTATION = "k8sfromscratch.io/manifest-hash"
REMOVED = "k8sfromscratch.io/removed"
REPLACEABLE = "k8sfromscratch.io/replaceable"
MANAGER = "kubectl"
"""A user's own `kubectl apply --server-side` then causes no conflict."""
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
DECLARED = "k8sfromscratch.io/declared"
"""Annotation of a Node with the keys of the labels and taints that its last manifest had."""
MASTER_ROLE = "node-role.kubernetes.io/control-plane"
ACTIONS = {"POST": "create", "PATCH": "update", "DELETE": "delete"}
MERGE_PATCH = "application/merge-patch+json"
POLICIES = {
    "ValidatingAdmissionPolicyBinding": "validatingadmissionpolicybindings",
    "ValidatingAdmissionPolicy": "validatingadmissionpolicies",
}
CONFLICTS_MAX = 10
"""Kubelets and controllers write a new Node several times in its first seconds."""
REUSE_S = 1.0
"""A handshake costs more than a request. But after a longer pause, the server may have closed the connection."""
Object = dict[str, Any]


class ApiFailure(Exception):
    """The apiserver has rejected a request. `code` is the HTTP status."""

    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.code = code


class Api:
    """A client for the first cluster of a kubeconfig with a client certificate or a token."""

    def __init__(self, kubeconfig: Path, timeout_s: float = 30) -> None:
        config = yaml.safe_load(kubeconfig.read_text())
        cluster, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
        server = urllib.parse.urlsplit(cluster["server"])
        tls = ssl.create_default_context(cadata=_decoded(cluster["certificate-authority-data"]))
        self._headers = {"Authorization": f"Bearer {user['token']}"} if "token" in user else {}
        if not self._headers:
            with tempfile.NamedTemporaryFile("w") as pair:
                pair.write(_decoded(user["client-certificate-data"]) + _decoded(user["client-key-data"]))
                pair.flush()
                tls.load_cert_chain(pair.name)
        # Unlike urllib, this ignores the machine's HTTP proxy, which does not reach the cluster.
        self._connection = http.client.HTTPSConnection(server.netloc, timeout=timeout_s, context=tls)
        weakref.finalize(self, self._connection.close)
        self._prefix, self._answered_s = server.path.rstrip("/"), 0.0
        self._plurals: dict[tuple[str, str], tuple[str, bool]] = {}

    def request(self, method: str, path: str, body: Any = None, content_type: str = "application/json") -> Any:
        """Returns the parsed JSON of the response, or None for 404. Raises ApiFailure, and OSError."""
        data = None if body is None else json.dumps(body).encode()
        if time.monotonic() - self._answered_s > REUSE_S:
            self._connection.close()  # the request opens another one
        try:
            self._connection.request(method, self._prefix + path, data, {"Content-Type": content_type, **self._headers})
            answer = self._connection.getresponse()
            text = answer.read().decode(errors="replace")
        except (OSError, http.client.HTTPException) as error:
            self._connection.close()
            raise OSError(f"{method} {path.partition('?')[0]}: {error}") from error
        self._answered_s = time.monotonic()
        if answer.status == 404:
            return None
        if answer.status < 300:
            return json.loads(text)
        with contextlib.suppress(ValueError, KeyError, TypeError):
            text = json.loads(text)["message"]
        raise ApiFailure(answer.status, f"{method} {path.partition('?')[0]}: {answer.status} {text}")

    def collection(self, manifest: Mapping[str, Any]) -> str | None:
        """Returns the path of the collection for objects of this kind, or None if the apiserver does not serve it."""
        version, kind = manifest["apiVersion"], manifest["kind"]
        root = f"/apis/{version}" if "/" in version else f"/api/{version}"
        if (version, kind) not in self._plurals:
            for resource in (self.request("GET", root) or {"resources": []})["resources"]:
                if "/" not in resource["name"]:
                    self._plurals[version, resource["kind"]] = resource["name"], resource["namespaced"]
        if (version, kind) not in self._plurals:
            return None
        plural, namespaced = self._plurals[version, kind]
        namespace = f"/namespaces/{manifest['metadata'].get('namespace', 'default')}" if namespaced else ""
        return f"{root}{namespace}/{plural}"

    def locate(self, manifest: Mapping[str, Any]) -> str | None:
        """Returns the path of the object, or None if the apiserver does not serve its kind."""
        collection = self.collection(manifest)
        return collection and f"{collection}/{urllib.parse.quote(manifest['metadata']['name'], safe=':')}"

    def get(self, manifest: Mapping[str, Any]) -> Object | None:
        """Returns the live object of a manifest, or None if it does not exist."""
        path = self.locate(manifest)
        return self.request("GET", path) if path else None

    def list_instances(self, definition: Mapping[str, Any]) -> list[Object]:
        """Returns the objects of a live CustomResourceDefinition."""
        spec = definition["spec"]
        for version in spec["versions"]:
            if version["served"]:
                found = self.request("GET", f"/apis/{spec['group']}/{version['name']}/{spec['names']['plural']}")
                return found["items"] if found else []
        return []


def method_for(manifest: Mapping[str, Any], digest: str, live: Mapping[str, Any] | None) -> str | None:
    """Returns the HTTP method that updates the live object to its manifest, or None if it is up to date."""
    present = {} if live is None else live["metadata"].get("annotations", {})
    annotations, found = manifest["metadata"].get("annotations", {}), present.get(ANNOTATION)
    if live is None:
        return None if REMOVED in annotations else "POST"
    is_replaced = REPLACEABLE in annotations and (
        found is None or LAST_APPLIED in present or (annotations[REPLACEABLE] == "edited" and is_edited(live))
    )
    if REMOVED in annotations:
        return "DELETE" if found and not is_replaced and "deletionTimestamp" not in live["metadata"] else None
    return None if found == digest or is_replaced else "PATCH"


def build_node_patch(manifest: Mapping[str, Any], live: Mapping[str, Any]) -> Object | None:
    """Returns the merge patch that gives a Node the labels and taints of its manifest, or None if it has them.

    Removes those that an earlier manifest had. Others' labels and taints stay. A master gets the taint of its role only
    together with the role, because users remove this taint to run pods on masters.
    """
    metadata, present = live["metadata"], live.get("spec", {}).get("taints", [])
    labels, record = metadata.get("labels", {}), metadata.get("annotations", {}).get(DECLARED)
    wanted_labels = manifest["metadata"].get("labels", {})
    wanted = {_identify(taint): taint for taint in manifest.get("spec", {}).get("taints", [])}
    declared = {"labels": sorted(wanted_labels), "taints": sorted(wanted)}
    before = json.loads(record) if record else {"labels": [], "taints": []}
    taints = [taint for taint in present if _identify(taint) in wanted or _identify(taint) not in before["taints"]]
    for identity, taint in wanted.items():
        values = [each.get("value", "") for each in taints if _identify(each) == identity]
        if values != [taint.get("value", "")] and not (taint["key"] == MASTER_ROLE and MASTER_ROLE in labels):
            taints = [*(each for each in taints if _identify(each) != identity), taint]
    changes = {key: None for key in before["labels"] if key in labels and key not in wanted_labels}
    changes |= {key: value for key, value in wanted_labels.items() if labels.get(key) != value}
    if not changes and taints == present and declared == before:
        return None
    annotations = {DECLARED: json.dumps(declared) if wanted_labels or wanted else None}
    return {
        "metadata": {"resourceVersion": metadata.get("resourceVersion"), "labels": changes, "annotations": annotations},
        "spec": {"taints": taints},
    }


def _identify(taint: Mapping[str, str]) -> str:
    return f"{taint['key']}:{taint['effect']}"


def is_edited(live: Mapping[str, Any]) -> bool:
    """Returns whether another client has changed a ConfigMap's data. The apiserver remembers the owner of each field."""
    owners = live["metadata"].get("managedFields", [])
    return any(owner["manager"] != MANAGER and "f:data" in owner.get("fieldsV1", {}) for owner in owners)


def remove_policies(api: Api, directory: Path) -> None:
    """Deletes the admission policies that only a later release has, because they can reject the earlier add-ons.

    A policy without a hash remains. So does a copy of ours that a user has applied with kubectl.
    """
    known = {(manifest["kind"], manifest["metadata"]["name"]) for manifest in _read_directory(directory, POLICIES)}
    for kind, plural in POLICIES.items():
        path = f"/apis/admissionregistration.k8s.io/v1/{plural}"
        for live in (api.request("GET", path) or {}).get("items") or ():
            name, annotations = live["metadata"]["name"], live["metadata"].get("annotations", {})
            if ANNOTATION in annotations and LAST_APPLIED not in annotations and (kind, name) not in known:
                api.request("DELETE", f"{path}/{name}")


def _read_directory(directory: Path, kinds: Collection[str]) -> list[Object]:
    """Returns the manifests of all files that mention one of the kinds."""
    texts = (file.read_text() for file in sorted(directory.glob("*.yaml")))
    return [manifest for text in texts if any(kind in text for kind in kinds) for manifest in read_manifests(text)]


def is_removed(manifest: Mapping[str, Any]) -> bool:
    return REMOVED in manifest["metadata"].get("annotations", {})


def read_manifests(text: str) -> list[Object]:
    """Parses YAML documents, with the fast parser if PyYAML has it."""
    return list(filter(None, yaml.load_all(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader))))


def converge(api: Api, manifests: Sequence[Object], absent: Collection[str] = (), *, is_dry: bool) -> Iterator[str]:
    """Writes the objects that differ, unless `is_dry`. Yields each change, such as `update Deployment/coredns`.

    Does not create the Nodes in `absent`, whose machines this deployment does not install. Raises ApiFailure.
    """
    for manifest in manifests:
        if manifest["kind"] == "Node":
            method = _converge_node(api, manifest, manifest["metadata"]["name"] in absent, is_dry)
        else:
            method = _converge_object(api, manifest, is_dry)
        if method:
            yield f"{ACTIONS[method]} {manifest['kind']}/{manifest['metadata']['name']}"


def _converge_object(api: Api, manifest: Object, is_dry: bool) -> str | None:
    digest = hashlib.sha256(json.dumps(manifest, sort_keys=True).encode()).hexdigest()[:16]
    manifest["metadata"].setdefault("annotations", {})[ANNOTATION] = digest
    live = api.get(manifest)
    method = method_for(manifest, digest, live)
    if live and method == "DELETE" and manifest["kind"] == "CustomResourceDefinition" and api.list_instances(live):
        return None
    if method is None or is_dry:
        return method
    path = api.locate(manifest)
    if path is None:
        raise ApiFailure(404, f"the apiserver does not serve {manifest['kind']} in {manifest['apiVersion']}")
    if method == "DELETE":
        api.request("DELETE", path)
    elif REPLACEABLE in manifest["metadata"]["annotations"]:
        api.request("PATCH", f"{path}?fieldManager={MANAGER}&force=true", manifest, "application/apply-patch+yaml")
    elif method == "POST":
        api.request("POST", path.rpartition("/")[0], manifest)
    else:
        if manifest["kind"] == "Deployment":
            manifest["spec"].pop("replicas", None)
        # A merge patch replaces whole lists. Merging ports by their number would mix up DNS's UDP and TCP ports.
        api.request("PATCH", path, manifest, MERGE_PATCH)
    return method


def _converge_node(api: Api, manifest: Object, is_absent: bool, is_dry: bool) -> str | None:
    """A Node with labels or taints is created here if its kubelet has not registered it yet."""
    name, conflicts = manifest["metadata"]["name"], 0
    while True:
        live = api.get(manifest)
        patch = build_node_patch(manifest, live or {"metadata": {}})
        if patch is None or (live is None and is_absent):
            return None
        try:
            if not is_dry and live:
                api.request("PATCH", f"/api/v1/nodes/{name}", patch, MERGE_PATCH)
            elif not is_dry:
                labels = {"kubernetes.io/hostname": name, **patch["metadata"]["labels"]}
                metadata = {"name": name, "labels": labels, "annotations": patch["metadata"]["annotations"]}
                api.request("POST", "/api/v1/nodes", {**manifest, "metadata": metadata})
            return "PATCH" if live else "POST"
        except ApiFailure as error:
            conflicts += 1
            if error.code != 409 or conflicts == CONFLICTS_MAX:
                raise


def main(argv: list[str]) -> None:
    api = Api(KUBECONFIG)
    if argv[0] == "--remove-policies":
        return remove_policies(api, Path(argv[1]))
    absent = argv.pop(0).partition("=")[2].split(",") if argv[0].startswith("--absent=") else []
    manifests = [manifest for file in argv for manifest in read_manifests(Path(file).read_text())]
    for change in converge(api, manifests, absent, is_dry=False):
        print(change)


def _decoded(text: str) -> str:
    return base64.b64decode(text).decode()


if __name__ == "__main__":
    try:
        main(sys.argv[1:])
    except ApiFailure as failure:
        sys.exit(str(failure))
