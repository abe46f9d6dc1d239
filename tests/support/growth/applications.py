"""Creates, changes and deletes the objects of `application.yaml`, one at a time."""

from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from functools import cache, partial
from pathlib import Path
from string import Template

import orjson
import yaml

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import RESOURCES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client

Event = tuple[str, Callable[[], Awaitable[object]]]
"""A name such as `create Pod`, and the request."""


@cache
def _read_templates(file: str = "application.yaml") -> list[Object]:
    folder = Path(__file__).parent
    seeds = yaml.load((folder.parent / "recorded/data/objects.yaml").read_text(), yaml.CSafeLoader)["seeds"]
    text = (folder / file).read_text()
    return list(
        yaml.load(text.replace("$request", seeds["CertificateSigningRequest"][0]["spec"]["request"]), yaml.CSafeLoader)
    )


def list_kinds() -> set[str]:
    return {template["kind"] for template in _read_templates()}


def format_name(number: int) -> str:
    return f"app-{number:03}"


class Application:
    """`number` is between 1 and 250. `file` contains the templates, and `namespace` is the default of their objects."""

    def __init__(
        self, client: Client, number: int, *, name: str = "", file: str = "application.yaml", namespace: str = "default"
    ) -> None:
        self._client, name = client, name or format_name(number)
        self._objects: list[tuple[str, Resource, Object]] = []
        for template in _read_templates(file):
            resource = next(each for each in RESOURCES if each.kind == template["kind"])
            text = (
                orjson.dumps(template)
                .decode()
                .replace('"8$number"', "8$number")
                .replace("8$number", str(8000 + number))
            )
            obj = orjson.loads(Template(text).substitute(name=name, number=number, kind=resource.plural))
            metadata = {
                "name": name,
                **({"namespace": namespace} if resource.namespaced else {}),
                **obj.get("metadata", {}),
            }
            metadata["labels"] = {"common": "shop", "id": name, **metadata.get("labels", {})}
            title = " ".join(filter(None, (resource.kind, obj.get("spec", {}).get("type"))))
            self._objects.append((title, resource, {**obj, "apiVersion": resource.api_version, "metadata": metadata}))

    def list_creations(self) -> Iterator[Event]:
        for title, resource, obj in self._objects:
            yield f"create {title}", partial(self._client.create, resource, obj)
            if "status" in obj:
                yield f"report {title}", partial(self._patch, resource, obj, {"status": obj["status"]}, "status")

    def list_changes(self) -> Iterator[Event]:
        for title, resource, obj in self._objects:
            yield f"label {title}", partial(self._patch, resource, obj, {"metadata": {"labels": {"changed": "yes"}}})

    def list_deletions(self, *, skips_namespaced: bool = False) -> Iterator[Event]:
        for title, resource, obj in reversed(self._objects):
            if not (skips_namespaced and resource.namespaced):
                yield f"delete {title}", partial(self._delete, resource, obj)

    async def _patch(self, resource: Resource, obj: Object, patch: Object, subresource: str | None = None) -> None:
        name, namespace = obj["metadata"]["name"], obj["metadata"].get("namespace")
        with suppress(NotFound):  # a controller deletes the unused VolumeAttachment
            await self._client.patch(resource, name, patch, namespace, subresource=subresource, patch_type="strategic")

    async def _delete(self, resource: Resource, obj: Object) -> None:
        name, namespace = obj["metadata"]["name"], obj["metadata"].get("namespace")
        with suppress(NotFound):
            await self._client.delete(resource, name, namespace, propagation_policy="Background")
