"""The subresources scale, binding and eviction.

`status`, `finalize`, `ephemeralcontainers`, `resize` and `approval` are normal updates. `strategies` limits the fields
that they change.
"""

from dataclasses import replace
from functools import partial

from k8sfromscratch.api import errors
from k8sfromscratch.api.conditions import conditions_of, without_condition
from k8sfromscratch.api.objects import Object, is_deleting, metadata_of
from k8sfromscratch.api.registry import POD_DISRUPTION_BUDGETS, PODS
from k8sfromscratch.api.times import format_time
from k8sfromscratch.api.validation.metadata import validate_labels
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Response
from k8sfromscratch.components.apiserver.admission.phases import Admission, build_options
from k8sfromscratch.components.apiserver.decisions.scale import apply_scale, build_scale
from k8sfromscratch.components.apiserver.decisions.scale_paths import ScalePaths
from k8sfromscratch.components.apiserver.requests import negotiation, responses
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.requests.transforms import Transformer, check_form
from k8sfromscratch.components.apiserver.store.entries import Entry
from k8sfromscratch.components.apiserver.store.feed import Feed
from k8sfromscratch.components.apiserver.store.keys import object_key
from k8sfromscratch.components.apiserver.store.objects import Delete, Write
from k8sfromscratch.components.apiserver.verbs import patches
from k8sfromscratch.components.apiserver.verbs.decisions.disruption import (
    Verdict,
    is_ending,
    judge_eviction,
    record_disruption,
)
from k8sfromscratch.components.apiserver.verbs.deletes import Deletes, parse_body_options
from k8sfromscratch.components.apiserver.verbs.object_decoder import SCALE, ObjectDecoder
from k8sfromscratch.components.apiserver.verbs.ownership import check_options
from k8sfromscratch.components.apiserver.verbs.preconditions import check_namespace
from k8sfromscratch.components.apiserver.verbs.writes import Writes
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.patch.values import copy_object

_EVICTION_ATTEMPTS = 5
"""The number of attempts if the pod changes during its eviction."""
_COPIED_METADATA = ("annotations", "labels")
"""The maps of a Binding that the apiserver adds to those of the pod."""


class Subresources:
    def __init__(
        self,
        feed: Feed,
        decoder: ObjectDecoder,
        writes: Writes,
        deletes: Deletes,
        admission: Admission,
        transformer: Transformer,
        env: Env,
    ) -> None:
        self._feed = feed
        self._decoder = decoder
        self._writes = writes
        self._deletes = deletes
        self._admission = admission
        self._transformer = transformer
        self._env = env

    # Scale

    async def get_scale(self, call: Call) -> Response:
        await self._feed.caught_up()
        return self._build_scale_response(call, (await call.served.convert_entries([call.objects.get_entry()]))[0])

    async def update_scale(self, call: Call) -> Response:
        body = await call.run(lambda: self._decoder.read_scale(call, negotiation.decode_body(call.request)))

        def mutate(old: Object) -> Object:
            return copy_object(apply_scale(old, body, _find_scale_paths(call)))

        outcome = await self._writes.change_object(call, mutate)
        return self._build_scale_response(call, outcome.entry)

    async def patch_scale(self, call: Call) -> Response:
        is_apply = negotiation.read_media_type(call.request) == patches.APPLY_PATCH
        check_options(call, applying=is_apply)
        if is_apply:
            return await self._apply_scale(call)
        patch = await call.run(patches.build_patcher, call)

        def mutate(old: Object) -> Object:
            scale = build_scale(old, _find_scale_paths(call))
            del scale["metadata"]["resourceVersion"]
            return copy_object(
                apply_scale(old, self._decoder.read_patched_scale(call, patch(scale)), _find_scale_paths(call))
            )

        outcome = await self._writes.change_object(call, mutate)
        return self._build_scale_response(call, outcome.entry)

    async def _apply_scale(self, call: Call) -> Response:
        """Applies a server-side apply. The manager becomes the owner of the workload's replicas."""
        scale = (await call.run(negotiation.decode_yaml, call.request.body))[0]
        paths, resource = _find_scale_paths(call), call.served.resource
        if not isinstance(scale, dict) or (scale.get("apiVersion"), scale.get("kind")) != SCALE:
            raise errors.BadRequest("failed to create typed patch object: the patch must be an autoscaling/v1 Scale")
        check_namespace(call, scale)
        target: Object = {"metadata": {"name": call.info.name}}
        applied = {**apply_scale(target, scale, paths), "apiVersion": resource.api_version, "kind": resource.kind}
        return self._build_scale_response(call, (await self._writes.change_object(call, applied)).entry)

    def _build_scale_response(self, call: Call, entry: Entry) -> Response:
        scale = build_scale(entry.decode(), _find_scale_paths(call))
        if call.output.transform:
            check_form(call, is_list=False)
            scale = self._transformer.convert_scale(call, scale)
        return responses.from_object(scale, call.output)

    # Pods

    async def bind(self, call: Call) -> Response:
        """Binds a pod to a node. The scheduler sends this request."""
        return await self._bind(call, call.info.name, await _read_body(call, "Binding"))

    async def bind_by_body(self, call: Call) -> Response:
        """Handles the older form of a binding: POST to `bindings` with the name of the pod in the body."""
        body = await _read_body(call, "Binding")
        metadata = body.get("metadata")
        name = metadata.get("name") if isinstance(metadata, dict) else None
        if not isinstance(name, str) or not name:
            raise errors.BadRequest("Binding.metadata.name: the name of the pod is required")
        return await self._bind(call, name, body)

    async def _bind(self, call: Call, name: str, body: Object) -> Response:
        pods = call.objects.open_related(PODS)
        _parse_binding(name, body)
        node, metadata = _parse_binding(
            name, await self._admit(call, name, {**body, "apiVersion": "v1", "kind": "Binding"})
        )

        async def step(pod: Object | None) -> Write | Delete:
            if pod is None:
                raise errors.not_found("pods", name)
            if metadata.get("uid") and metadata["uid"] != pod["metadata"]["uid"]:
                raise errors.conflict(
                    "pods/binding",
                    name,
                    "",
                    f"Precondition failed: UID in precondition: {metadata['uid']}, UID in object meta:"
                    f" {pod['metadata']['uid']}",
                )
            if is_deleting(pod):
                raise errors.conflict(
                    "pods/binding", name, "", f"pod {name} is being deleted, cannot be assigned to a host"
                )
            if pod["spec"].get("nodeName"):
                raise errors.conflict(
                    "pods/binding", name, "", f'pod {name} is already assigned to node "{pod["spec"]["nodeName"]}"'
                )
            if pod["spec"].get("schedulingGates"):
                raise errors.conflict("pods/binding", name, "", f"pod {name} has non-empty .spec.schedulingGates")
            pod["spec"]["nodeName"] = node
            pod["status"].pop("nominatedNodeName", None)
            for field in _COPIED_METADATA:
                if metadata.get(field):
                    pod["metadata"][field] = {**(pod["metadata"].get(field) or {}), **metadata[field]}
            conditions = without_condition(conditions_of(pod), "PodScheduled")
            now = format_time(self._env.clock.now())
            pod["status"]["conditions"] = [
                *conditions,
                {"type": "PodScheduled", "status": "True", "lastTransitionTime": now},
            ]
            return Write(pod)

        await pods.update(object_key(name, call.namespace), step, dry_run=call.dry_run)
        return responses.from_object(
            {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "code": 201}, call.output, 201
        )

    async def evict(self, call: Call) -> Response:
        """Deletes a pod if its PodDisruptionBudget allows this."""
        body = await _read_body(call, "Eviction")
        metadata = body.get("metadata")
        if isinstance(metadata, dict) and metadata.get("name") not in (None, "", call.info.name):
            raise errors.BadRequest("name in URL does not match name in Eviction object")
        parse_body_options(body.get("deleteOptions") or {}, call.request)
        admitted = await self._admit(call, call.info.name, {**body, "apiVersion": "policy/v1", "kind": "Eviction"})
        options = parse_body_options(admitted.get("deleteOptions") or {}, call.request)
        reason = {
            "type": "DisruptionTarget",
            "status": "True",
            "lastTransitionTime": format_time(self._env.clock.now()),
            "reason": "EvictionByEvictionAPI",
            "message": "Eviction API: evicting",
        }
        await self._feed.caught_up()
        for attempt in range(_EVICTION_ATTEMPTS):
            pod = call.objects.get_entry().shared()
            verdict = judge_eviction(pod, call.objects.list(POD_DISRUPTION_BUDGETS, call.namespace))
            if verdict.budget is not None:
                await self._count_disruption(call, verdict)
                await self._deletes.delete_object(call, call.key, options, reason)
                break
            if options.resource_version or is_ending(pod):
                await self._deletes.delete_object(call, call.key, options, reason)
                break
            try:
                # No budget applies to the pod in its present state. It may have changed or been replaced in the
                # meantime.
                exactly = replace(options, resource_version=pod["metadata"]["resourceVersion"])
                await self._deletes.delete_object(call, call.key, exactly, reason)
                break
            except errors.Conflict:
                if attempt == _EVICTION_ATTEMPTS - 1 or options.uid not in (None, "", pod["metadata"]["uid"]):
                    raise
                await self._feed.caught_up()
        return responses.from_object(
            {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "code": 201}, call.output, 201
        )

    async def _admit(self, call: Call, name: str, body: Object) -> Object:
        """Runs admission for an object that is not stored. Returns the object after admission."""
        request = AdmissionRequest(
            "CREATE",
            call.served.resource,
            call.info.subresource,
            call.namespace,
            name,
            call.user,
            body,
            None,
            call.dry_run,
            call.warnings,
            call.audit_annotations,
        )
        request.options = partial(build_options, call, "CreateOptions")
        await self._admission.mutate(request)
        await self._admission.validate(request)
        assert request.obj is not None
        return request.obj

    async def _count_disruption(self, call: Call, verdict: Verdict) -> None:
        budgets = call.objects.open_related(POD_DISRUPTION_BUDGETS)
        assert verdict.budget is not None
        now = format_time(self._env.clock.now())

        async def step(budget: Object | None) -> Write | Delete:
            if budget is None:
                raise errors.not_found("poddisruptionbudgets", verdict.budget_name, "policy")
            return Write(record_disruption(budget, call.info.name, now))

        await budgets.update(object_key(verdict.budget_name, call.namespace), step, dry_run=call.dry_run)


def _find_scale_paths(call: Call) -> ScalePaths | None:
    return None if call.served.custom is None else call.served.custom.scale


def _parse_binding(name: str, body: Object) -> tuple[str, Object]:
    """Returns (node, metadata of the Binding). Raises BadRequest, Invalid."""
    target, metadata = body.get("target") or {}, metadata_of(body)
    if isinstance(metadata, dict) and metadata.get("name") not in (None, "", name):
        raise errors.BadRequest("name in URL does not match name in Binding object")
    node = target.get("name") if isinstance(target, dict) else None
    if not isinstance(node, str) or not node or not isinstance(metadata, dict):
        cause = errors.Cause("FieldValueRequired", "Required value", "target.name")
        raise errors.invalid("Binding", name, "", [cause])
    if target.get("kind") not in (None, "", "Node"):
        cause = errors.Cause(
            "FieldValueNotSupported",
            f'Unsupported value: "{target["kind"]}": supported values: "Node", "<empty>"',
            "target.kind",
        )
        raise errors.invalid("Binding", name, "", [cause])
    for field in _COPIED_METADATA:
        values = metadata.get(field) or {}
        if not isinstance(values, dict) or not all(isinstance(value, str) for value in values.values()):
            raise errors.BadRequest(f"Binding.metadata.{field}: must be a map of strings")
    if causes := validate_labels(metadata.get("labels"), "metadata.labels"):
        raise errors.invalid("Binding", name, "", causes)  # with such labels, updates of the pod would fail
    return node, metadata


async def _read_body(call: Call, kind: str) -> Object:
    body = await call.run(negotiation.decode_body, call.request)
    if not isinstance(body, dict):
        raise errors.BadRequest(f"the body must be a {kind} object")
    if body.get("kind") not in (None, "", kind):
        raise errors.BadRequest(f"{body['kind']} cannot be handled as a {kind}")
    check_namespace(call, body)
    return body
