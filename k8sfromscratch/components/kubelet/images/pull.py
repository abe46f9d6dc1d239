"""Pulls container images according to their pull policy.

Image names are normalized before they are sent to the runtime (`busybox` → `docker.io/library/busybox:latest`). After a
failed pull, the next attempt follows after 10 s. This delay doubles with each failure, up to 5 minutes. Until then, the
container waits with the reason ImagePullBackOff. `pull_slots` limits the number of concurrent pulls.

`credentials` finds the credentials for private registries. If several match the image, all are tried. A pod that
needs no pull must be allowed to use the image (`decisions.access`). Events and messages are upstream's.
"""

from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Literal, NoReturn

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.times import format_duration
from k8sfromscratch.client import EventRecorder
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.images.credentials import FoundCredentials, ImageCredentials
from k8sfromscratch.components.kubelet.images.pull_slots import PullSlots
from k8sfromscratch.components.kubelet.images.records import ImageRecords
from k8sfromscratch.components.kubelet.measurements import Measurements
from k8sfromscratch.core.backoff import backoff_s
from k8sfromscratch.core.containers.container_config import ImageUser
from k8sfromscratch.core.images.names import parse_image_name, pull_policy
from k8sfromscratch.core.images.registry_credentials import InvalidPullSecret, RegistryCredentials
from k8sfromscratch.node_interfaces.cri.interface import Image, Runtime, RuntimeFailure

BACKOFF_S = 10.0
BACKOFF_MAX_S = 300.0


class ImageProblem(Exception):
    """The image is not available. `reason` is the container's waiting reason. `retry_at` is when to try again."""

    def __init__(self, reason: str, message: str, retry_at: datetime) -> None:
        super().__init__(message)
        self.reason = reason
        self.retry_at = retry_at


@record
class FoundImage:
    """An image on the node, and the user that it specifies."""

    ref: str
    user: ImageUser


@record
class _Backoff:
    delay_s: float
    until: datetime
    error: str
    """The error of the last attempt."""


@record
class _Request:
    """An image that a container runs or mounts. `text` is the name in the pod, `name` the normalized one."""

    pod: Object
    container: str
    text: str
    policy: str | None
    name: str = ""
    is_volume: bool = False

    @property
    def key(self) -> tuple[str, str]:
        """Identifies the delay: other pods can have other credentials."""
        return self.pod["metadata"]["uid"], self.name


class Images:
    """Pulls images for the containers of all pods, with backoff after errors."""

    def __init__(
        self,
        runtime: Runtime,
        events: EventRecorder,
        env: Env,
        credentials: ImageCredentials,
        records: ImageRecords,
        measurements: Measurements,
    ) -> None:
        self._measurements = measurements
        self._runtime = runtime
        self._events = events
        self._env = env
        self._credentials = credentials
        self._records = records
        self._access = records.load()
        self._backoffs: dict[tuple[str, str], _Backoff] = {}
        self._slots = PullSlots()

    async def ensure(self, pod: Object, container: Object) -> FoundImage:
        """Returns the image of a container, and pulls it if necessary.

        Raises ImageProblem, or RuntimeFailure if the runtime does not respond.
        """
        text, policy = container.get("image", ""), container.get("imagePullPolicy")
        return await self._ensure(_Request(pod, container["name"], text, policy))

    async def ensure_volume(self, pod: Object, container: Object, source: Object) -> FoundImage:
        """Does the same for an image that a container mounts. `source` is the field `image` of the volume."""
        text, policy = source.get("reference", ""), source.get("pullPolicy")
        return await self._ensure(_Request(pod, container["name"], text, policy, is_volume=True))

    async def _ensure(self, wanted: _Request) -> FoundImage:
        text = wanted.text
        try:
            wanted = replace(wanted, name=str(parse_image_name(text)))
            policy = pull_policy(text, wanted.policy)
        except ValueError as error:
            message = f'Failed to apply default image tag "{text}": {error}'
            self._event(wanted, "Warning", "InspectFailed", message)
            self._fail(wanted, "InvalidImageName", message, BACKOFF_MAX_S)
        present = await self._runtime.image(wanted.name)
        if present is not None and policy != "Always" and await self._is_allowed(wanted, present):
            message = f'Container image "{text}" already present on machine and can be accessed by the pod'
            self._event(wanted, "Normal", "Pulled", message)
            return _found(present)
        if policy == "Never":
            problem = (
                "is not present with pull policy of Never"
                if present is None
                else "is present with pull policy of Never but does not have the proper credentials to access the image"
            )
            message = f'Container image "{text}" {problem}'
            self._event(wanted, "Warning", "ErrImageNeverPull", message)
            self._fail(wanted, "ErrImageNeverPull", message, BACKOFF_S)
        return await self._pull(wanted)

    async def _is_allowed(self, wanted: _Request, image: Image) -> bool:
        """Returns whether the pod can use an image of the node without a pull."""
        if not self._access.is_restricted(image.id):
            return True
        try:
            found = await self._credentials.find(wanted.pod, wanted.name)
        except InvalidPullSecret:
            return False
        return self._access.allows(image.id, found.of_pod)

    async def _pull(self, wanted: _Request) -> FoundImage:
        backoff = self._backoffs.get(wanted.key)
        if backoff is not None and (left_s := (backoff.until - self._env.clock.now()).total_seconds()) > 0:
            message = f'Back-off pulling image "{wanted.text}"'
            self._event(wanted, "Normal", "BackOff", message)
            self._fail(wanted, "ImagePullBackOff", f"{message}: ErrImagePull: {backoff.error}", left_s)
        self._event(wanted, "Normal", "Pulling", f'Pulling image "{wanted.text}"')
        clock = self._env.clock
        asked_s = clock.monotonic()
        try:
            credentials = await self._credentials.find(wanted.pod, wanted.name)
            async with self._slots.hold(wanted.pod["metadata"]["namespace"], parse_image_name(wanted.name).host):
                began_s = clock.monotonic()
                used = await self._pull_with_any(wanted.name, credentials)
            present = await self._runtime.image(wanted.name)
            if present is None:
                raise RuntimeFailure("the runtime does not have the image that it has just pulled")
        except (RuntimeFailure, InvalidPullSecret) as error:
            self._fail_pull(wanted, str(error))
        self._backoffs.pop(wanted.key, None)
        await self._record(present, used if used in credentials.of_pod else None)
        self._measurements.observe_pull(present.size_bytes, clock.monotonic() - began_s)
        took, waited = (format_duration(clock.monotonic() - since_s) for since_s in (began_s, asked_s))
        message = (
            f'Successfully pulled image "{wanted.text}" in {took} ({waited} including waiting). Image size:'
            f" {present.size_bytes} bytes."
        )
        self._event(wanted, "Normal", "Pulled", message)
        return _found(present)

    async def _pull_with_any(self, name: str, credentials: FoundCredentials) -> RegistryCredentials | None:
        """Tries all credentials, and returns those that worked.

        Raises RuntimeFailure with the reasons of all failed attempts.
        """
        candidates = (*credentials.of_pod, *credentials.of_node)
        failures = list(credentials.problems)
        for candidate in candidates or (None,):
            try:
                await self._runtime.pull_image(name, candidate)
                return candidate
            except RuntimeFailure as error:
                failures.append(str(error))
        raise RuntimeFailure("; ".join(dict.fromkeys(reversed(failures))))

    async def _record(self, image: Image, credentials: RegistryCredentials | None) -> None:
        """Stores which pods can use the image."""
        self._access.note_pull(image.id, credentials)
        with suppress(RuntimeFailure):  # the next pull removes old records
            self._access.keep_only([image.id, *(present.id for present in await self._runtime.images())])
        self._records.save(self._access)

    # Failures

    def _fail_pull(self, wanted: _Request, error: str) -> NoReturn:
        backoff = self._backoffs.get(wanted.key)
        delay_s = BACKOFF_S if backoff is None else backoff_s(backoff.delay_s, BACKOFF_MAX_S)
        now = self._env.clock.now()
        self._backoffs = {
            other: b for other, b in self._backoffs.items() if now - b.until <= timedelta(seconds=2 * BACKOFF_MAX_S)
        }
        self._backoffs[wanted.key] = _Backoff(delay_s, now + timedelta(seconds=delay_s), error)
        self._event(wanted, "Warning", "Failed", f'Failed to pull image "{wanted.text}": {error}')
        self._fail(wanted, "ErrImagePull", error, 0.0)

    def _fail(self, wanted: _Request, reason: str, message: str, retry_after_s: float) -> NoReturn:
        self._event(replace(wanted, is_volume=False), "Warning", "Failed", f"Error: {reason}")
        raise ImageProblem(reason, message, self._env.clock.now() + timedelta(seconds=retry_after_s))

    def _event(self, wanted: _Request, type: Literal["Normal", "Warning"], reason: str, message: str) -> None:
        """Records an event about the container, or about the pod if the image is for one of its volumes."""
        path = "" if wanted.is_volume else spec.field_path(wanted.pod, wanted.container)
        self._events.event(wanted.pod, type, reason, message, path)


def _found(image: Image) -> FoundImage:
    return FoundImage(image.id, ImageUser(image.uid, image.username))
