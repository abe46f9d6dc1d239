"""Sends published manifests to the cluster of `kfs up` by dry run and reports each refusal.

    python -m tests.runners.manifests --helm=.cache/bin/helm FOLDER...

Each folder contains the manifests of one project and gets a new cluster. The cluster first gets the objects that others
need: namespaces, CustomResourceDefinitions, service accounts and priority classes. All objects are then sent twice, as
`kubectl create` and `kubectl apply --server-side` do. Custom resources are last. The exit code is 1 if the server
refuses an object.

A refusal is no proof of a fault: many published manifests are wrong, or use versions that Kubernetes has removed.
"""

import argparse
import asyncio
import json
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import quote

import orjson

from k8sfromscratch.api.objects import Object
from k8sfromscratch.client import Client
from k8sfromscratch.client.transport import Reply
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.embedded.cluster import Settings, cluster
from tests.runners.manifest_files import Manifest, Unreadable, read_folder

CRD = "CustomResourceDefinition"
NEEDED_BY_OTHERS = ("Namespace", CRD, "PriorityClass", "ServiceAccount")
ESTABLISHED_TIMEOUT_S = 60
_STRICT = ("fieldValidation", "Strict")


class Refusal(NamedTuple):
    file: str
    kind: str
    """With its apiVersion: `apps/v1 Deployment`."""
    name: str
    verb: str
    status: int
    message: str


@dataclass
class Report:
    """What a server answered to the manifests of one folder."""

    kinds: Counter[str] = field(default_factory=Counter)
    """Number of objects of each kind."""
    unserved: Counter[str] = field(default_factory=Counter)
    """Number of objects of each kind that the server does not serve."""
    unreadable: list[Unreadable] = field(default_factory=list)
    refusals: list[Refusal] = field(default_factory=list)


class _Path(NamedTuple):
    collection: str
    is_namespaced: bool


class Applier:
    """Sends the manifests of one folder to a server."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._groups: dict[str, dict[str, _Path]] = {}
        """Paths of the kinds of each apiVersion."""
        self.report = Report()

    async def apply(self, found: Sequence[Manifest | Unreadable]) -> Report:
        self.report.unreadable = [each for each in found if isinstance(each, Unreadable)]
        manifests = [each for each in found if isinstance(each, Manifest)]
        for namespace in sorted({_namespace(manifest.object) for manifest in manifests}):
            await self._create("/api/v1/namespaces", {"metadata": {"name": namespace}})
        for kind in NEEDED_BY_OTHERS:
            for manifest in manifests:
                if manifest.object["kind"] == kind and (path := await self._find_path(manifest.object)):
                    await self._create(path, manifest.object)
        await self._wait_until_established()
        self._groups.clear()
        defined = {_group_kind(name) for name in _custom_kinds(manifests)}
        for manifest in sorted(manifests, key=lambda each: _group_kind_of(each.object) in defined):
            await self._try(manifest)
        return self.report

    async def _try(self, manifest: Manifest) -> None:
        obj = manifest.object
        kind = f"{obj['apiVersion']} {obj['kind']}"
        self.report.kinds[kind] += 1
        path = await self._find_path(obj)
        if path is None:
            self.report.unserved[kind] += 1
            return
        metadata = obj.get("metadata")
        name = metadata.get("name") if isinstance(metadata, dict) else None
        create = await self._request("POST", path, obj, dry=True)
        replies = {"create": create}
        if isinstance(name, str):
            replies["apply"] = await self._request("PATCH", f"{path}/{quote(name, safe='')}", obj, dry=True)
        told: set[str] = set()
        for verb, reply in replies.items():
            answer = _decode(reply)
            if reply.status < 300 or answer.get("reason") == "AlreadyExists" or answer["message"] in told:
                continue
            told.add(answer["message"])
            self.report.refusals.append(Refusal(manifest.file, kind, str(name), verb, reply.status, answer["message"]))

    async def _create(self, path: str, obj: Object) -> None:
        """Creates an object that others need. The dry run reports a refusal later."""
        await self._request("POST", path, obj, dry=False)

    async def _request(self, method: str, path: str, obj: Object, *, dry: bool) -> Reply:
        is_apply = method == "PATCH"
        query = [_STRICT, *([("dryRun", "All")] if dry else [])]
        if is_apply:
            query += [("fieldManager", "manifests"), ("force", "true")]
        content_type = "application/apply-patch+yaml" if is_apply else "application/json"
        return await self._client.raw(
            method, path, query=query, headers={"Content-Type": content_type}, body=orjson.dumps(obj)
        )

    async def _wait_until_established(self) -> None:
        async with asyncio.timeout(ESTABLISHED_TIMEOUT_S):
            while True:
                reply = await self._client.raw("GET", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions")
                if all(_is_settled(item) for item in _decode(reply)["items"]):
                    return
                await asyncio.sleep(0.1)

    async def _find_path(self, obj: Object) -> str | None:
        """Returns the path of the object's collection, or None if the server does not serve its kind."""
        version = obj["apiVersion"]
        if version not in self._groups:
            root = f"/apis/{version}" if "/" in version else f"/api/{version}"
            reply = await self._client.raw("GET", quote(root))
            found = _decode(reply).get("resources", ()) if reply.status == 200 else ()
            self._groups[version] = {
                each["kind"]: _Path(f"{root}/{{}}{each['name']}", each["namespaced"])
                for each in found
                if "/" not in each["name"]
            }
        path = self._groups[version].get(obj["kind"])
        if path is None:
            return None
        return path.collection.format(f"namespaces/{quote(_namespace(obj), safe='')}/" if path.is_namespaced else "")


def _decode(reply: Reply) -> Any:
    try:
        return orjson.loads(reply.body)
    except orjson.JSONDecodeError:
        return {"message": reply.body[:500].decode(errors="replace")}


def _is_settled(definition: Object) -> bool:
    """Returns True if the server serves the definition, or if another one already uses its names."""
    conditions = {each["type"]: each["status"] for each in definition.get("status", {}).get("conditions") or ()}
    return conditions.get("Established") == "True" or conditions.get("NamesAccepted") == "False"


def _namespace(obj: Object) -> str:
    metadata = obj.get("metadata")
    return str((metadata.get("namespace") if isinstance(metadata, dict) else None) or "default")


def _custom_kinds(manifests: Sequence[Manifest]) -> Iterator[Object]:
    for manifest in manifests:
        spec = manifest.object.get("spec")
        if manifest.object["kind"] == CRD and isinstance(spec, dict) and isinstance(spec.get("names"), dict):
            yield spec


def _group_kind(spec: Object) -> tuple[str, str]:
    return str(spec.get("group")), str(spec["names"].get("kind"))


def _group_kind_of(obj: Object) -> tuple[str, str]:
    return obj["apiVersion"].rpartition("/")[0], obj["kind"]


async def apply_folder(folder: Path, helm: Path | None = None) -> Report:
    """Sends the manifests of a folder to a new cluster."""
    manifests = list(read_folder(folder, helm))
    with tempfile.TemporaryDirectory(prefix="kfs-manifests-") as data:
        async with cluster(Settings(Path(data), "administrator", nodes=0), Env()) as running:
            return await Applier(running.client).apply(manifests)


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.runners.manifests", description=__doc__)
    parser.formatter_class = argparse.RawDescriptionHelpFormatter
    parser.add_argument("folders", nargs="+", type=Path, metavar="FOLDER", help="the manifests of one project")
    parser.add_argument("--helm", type=Path, help="program that renders the charts in the folders (default: skip them)")
    parser.add_argument("--json", action="store_true", help="print each refusal as a line of JSON")
    options = parser.parse_args(argv)
    total, unserved, refused = Counter[str](), 0, 0
    for folder in options.folders:
        report = asyncio.run(apply_folder(folder, options.helm))
        total += report.kinds
        unserved += report.unserved.total()
        refused += len({(each.file, each.kind, each.name) for each in report.refusals})
        for each in report.refusals:
            line = f"{folder / each.file}: {each.kind} {each.name}: {each.verb}: {each.status} {each.message}"
            print(json.dumps({"folder": str(folder), **each._asdict()}) if options.json else line)
        for kind, count in report.unserved.items():
            print(f"{folder}: {kind}: not served ({count})", file=sys.stderr)
        for file, message in report.unreadable:
            print(f"{folder / file}: not readable: {message}", file=sys.stderr)
    print(
        f"{total.total()} objects of {len(total)} kinds in {len(options.folders)} folders: {refused} refused, "
        f"{unserved} of kinds that are not served",
        file=sys.stderr,
    )
    return 1 if refused else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
