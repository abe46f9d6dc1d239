"""Converts custom resources between versions by the webhook of their CustomResourceDefinition.

    stored as v1 ──► pruned and defaulted as v1 ──► ConversionReview ──► pruned as v2 ──► GET, LIST, watch, writes of v2

etcd and the cache contain each object in the version in which it was last written. The webhook converts an entry of
the cache once for each requested version. The entry keeps the result, and all lists and watches share it. Requests
that need the same entry at the same time wait for the same call.

Only requests that need a conversion wait for the webhook. If it does not respond, these requests fail. Requests for
objects that are stored in the requested version succeed.
"""

import asyncio
import base64
import binascii
import logging
from collections.abc import Callable, Iterator, Sequence

import orjson

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.apiserver.admission.webhook_client import CallFailed, WebhookClient
from k8sfromscratch.components.apiserver.custom.decisions import conversion
from k8sfromscratch.components.apiserver.custom.decisions.conversion import BadConversion
from k8sfromscratch.components.apiserver.decisions.custom_version import CustomVersion
from k8sfromscratch.components.apiserver.store.entries import Entry, encode, insert_revision
from k8sfromscratch.core.patch.values import copy_object

log = logging.getLogger(__name__)

_TIMEOUT_S = 30
"""Half of the time limit for requests, so that the client receives an error that contains the name of the webhook."""
_BATCH_OBJECTS_MAX = 500
_BATCH_BYTES_MAX = 2 * 1024 * 1024
"""The size of the objects in one call. A response can be four times as large (`webhook_client.RESPONSE_BYTES_MAX`)."""


class WebhookConversion:
    """Converts the objects of one CustomResourceDefinition. Implements `store.catalog.Conversion`."""

    def __init__(
        self,
        definition: Object,
        versions: Sequence[CustomVersion],
        stored: CustomVersion,
        client: WebhookClient,
        new_uid: Callable[[], str],
    ) -> None:
        webhook = definition["spec"]["conversion"]["webhook"]
        self._config = _without_blank_ca(webhook["clientConfig"])
        self._review_version = next(
            version for version in webhook["conversionReviewVersions"] if version in conversion.REVIEW_VERSIONS
        )
        self._versions = {version.resource.api_version: version for version in versions}
        self.schemas = {api_version: version.node for api_version, version in self._versions.items()}
        self._stored = stored.resource.api_version
        self._client = client
        self._new_uid = new_uid
        self._running: dict[tuple[int, str], asyncio.Task[None]] = {}
        """The call that converts an entry (by its id, which is valid because the call holds the entry) to a version."""

    @property
    def stored_version(self) -> str:
        return self._stored

    def read_stored(self, stored: bytes) -> bytes:
        """Prunes a stored value and adds default values, according to the schema of its own version."""
        obj = orjson.loads(stored)
        return orjson.dumps(self._versions[obj["apiVersion"]].from_stored(obj))

    async def convert(self, obj: Object, api_version: str) -> Object:
        if obj["apiVersion"] == api_version:
            return obj
        return (await self._call([obj], api_version))[0]

    async def convert_partial(self, objects: Sequence[Object], api_version: str) -> list[Object]:
        if objects[0]["apiVersion"] == api_version:
            return list(objects)
        return await self._send_review([copy_object(obj) for obj in objects], api_version)

    async def convert_entries(self, entries: Sequence[Entry], api_version: str) -> list[Entry]:
        missing = [entry for entry in entries if entry.in_version(api_version) is None]
        if missing:
            new = [entry for entry in missing if (id(entry), api_version) not in self._running]
            for batch in _split_batches(new):
                task = asyncio.create_task(self._convert_batch(batch, api_version), name="conversion webhook")
                task.add_done_callback(_mark_retrieved)
                self._running |= {(id(entry), api_version): task for entry in batch}
            tasks = {self._running[id(entry), api_version] for entry in missing}
            # If a client disconnects, only its own request is canceled. Other requests can wait for the same call.
            await asyncio.wait(tasks)
            for task in tasks:
                task.result()
        converted = [entry.in_version(api_version) for entry in entries]
        return [entry for entry in converted if entry is not None]

    async def _convert_batch(self, batch: Sequence[Entry], api_version: str) -> None:
        """Converts the entries of a batch, which keep the results. Raises ApiError."""
        try:
            objects = await self._call([entry.decode() for entry in batch], api_version)
            for entry, obj in zip(batch, objects, strict=True):
                # `encode` writes the fields in the order that `insert_revision` needs.
                raw = insert_revision(encode(obj), entry.revision)
                entry.converted = {**(entry.converted or {}), api_version: Entry(entry.key, raw, entry.revision)}
        finally:
            for entry in batch:
                del self._running[id(entry), api_version]

    async def _call(self, objects: Sequence[Object], api_version: str) -> list[Object]:
        """Converts objects with one call of the webhook. Raises ApiError."""
        for obj in objects:
            if obj["apiVersion"] not in self._versions:
                raise errors.ApiError(
                    f"request to convert CR from an invalid group/version: {obj['apiVersion']}", reason=""
                )
        originals = [self._versions[obj["apiVersion"]].from_stored(copy_object(obj)) for obj in objects]
        return await self._send_review(originals, api_version)

    async def _send_review(self, originals: Sequence[Object], api_version: str) -> list[Object]:
        uid = self._new_uid()
        review = conversion.build_review(self._review_version, uid, originals, api_version)
        try:
            response = await self._client.call(self._config, review, _TIMEOUT_S)
            converted = conversion.read_response(response, self._review_version, uid, originals, api_version)
        except (CallFailed, BadConversion) as error:
            prefix = f"{conversion.describe_conversion(originals[0])} failed: " if isinstance(error, CallFailed) else ""
            log.warning("%s%s", prefix, error)
            raise errors.ApiError(f"{prefix}{error}", reason="") from error
        return [self._versions[api_version].prune(obj) for obj in converted]


def _mark_retrieved(task: asyncio.Task[None]) -> None:
    """Reads the error of a task. If all clients have disconnected, asyncio would otherwise log a warning about it."""
    if not task.cancelled():
        task.exception()


def _without_blank_ca(config: Object) -> Object:
    """Empties a CA bundle that contains only white space, because each call would fail with it.

    Some manifests contain a newline, which a controller later replaces by the real bundle. Until then, the system's CAs
    are used.
    """
    try:
        blank = not base64.b64decode(config.get("caBundle") or "").strip()
    except binascii.Error:
        return config
    return {**config, "caBundle": ""} if blank else config


def _split_batches(entries: Sequence[Entry]) -> Iterator[list[Entry]]:
    """Yields the entries of each call."""
    batch: list[Entry] = []
    size = 0
    for entry in entries:
        if batch and (len(batch) == _BATCH_OBJECTS_MAX or size + len(entry.raw) > _BATCH_BYTES_MAX):
            yield batch
            batch, size = [], 0
        batch.append(entry)
        size += len(entry.raw)
    if batch:
        yield batch
