"""Admission plugins for the annotations of start order and configuration history. No flag disables their checks.

The controllers read objects with their own rights. These plugins therefore require the right to get an object from a
user that could otherwise learn about it:

    a new need    the start of the pod shows that the object exists and has the condition
    a new source  its copy has another name, so a policy that protects the original by name does not apply
    a new copy    the controller accepts a copy if its values are those of the original, which confirms a guess
"""

from collections.abc import Iterator
from typing import cast

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object, annotations_of, controller_of, labels_of, spec_of
from k8sfromscratch.api.pods.static_pods import is_mirror_pod
from k8sfromscratch.api.registry import CONFIG_MAPS, CRON_JOBS, POD_TEMPLATES, PODS, SECRETS
from k8sfromscratch.api.validation.field import invalid, not_supported
from k8sfromscratch.components.apiserver.admission.decisions.plugins.certificates import Authorize
from k8sfromscratch.components.apiserver.admission.decisions.pod_security.plugin import TEMPLATES
from k8sfromscratch.components.apiserver.decisions.authz.view import CachedView
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.identity.access import Attributes
from k8sfromscratch.core.pods.config_copies import (
    CONFIG_HISTORY,
    CONFIG_RESOURCES,
    COPY_FOR,
    COPY_OF,
    WORKLOADS,
    has_history,
    keep_copies,
)
from k8sfromscratch.core.pods.needs import NEEDS, InvalidNeeds, add_gate, has_needs, parse_needs
from k8sfromscratch.core.pods.references import list_config_references
from k8sfromscratch.core.view import View

_ACCOUNTS = ("cronjob", "daemon-set", "deployment", "job", "replicaset", "replication", "service-sla", "statefulset")
_CONTROLLERS = frozenset(
    {"system:kube-controller-manager", *(f"system:serviceaccount:kube-system:{name}-controller" for name in _ACCOUNTS)}
)
"""These users only pass on needs and sources that were checked in a workload."""


def _list_parts(request: AdmissionRequest, obj: Object) -> Iterator[tuple[str, Object]]:
    """Yields the path and the value of the object and of each template in it. The last one has the pod's spec."""
    yield "", obj
    if request.resource == POD_TEMPLATES:
        yield "template.", obj.get("template") or {}
    elif request.resource == CRON_JOBS:
        job = spec_of(obj).get("jobTemplate") or {}
        yield "spec.jobTemplate.", job
        yield "spec.jobTemplate.spec.template.", spec_of(job).get("template") or {}
    elif request.resource != PODS:
        yield "spec.template.", spec_of(obj).get("template") or {}


def _may_get(authorize: Authorize, request: AdmissionRequest, view: View, group_resource: str, name: str) -> bool:
    plural, _, group = group_resource.partition(".")
    attributes = Attributes(request.user, "get", request.namespace, group, "*", plural, name=name)
    return authorize(attributes, cast(CachedView, view)).allowed


def _list_sources(workload: Object) -> set[tuple[str, str]]:
    """Returns the plural and the name of each object that the controller copies for a workload."""
    spec = spec_of(spec_of(workload).get("template") or {}) if has_history(workload) else {}
    return {(resource.plural, reference.get(field, "")) for resource, reference, field in list_config_references(spec)}


class StartOrderGate(Plugin):
    """Adds the scheduling gate to a new pod with needs. A cluster without our controller manager disables this plugin."""

    name = "StartOrderGate"
    resources = (PODS,)

    def mutate(self, request: AdmissionRequest, view: View) -> None:
        pod = request.obj
        if pod is not None and has_needs(pod) and request.creates(PODS) and not spec_of(pod).get("nodeName"):
            add_gate(pod)


class StartOrder(Plugin):
    """Checks the needs of workloads and pods."""

    name = "StartOrder"
    resources = (PODS, *TEMPLATES)

    def __init__(self, authorize: Authorize) -> None:
        self._authorize = authorize

    def validate(self, request: AdmissionRequest, view: View) -> None:
        if request.obj is None or (request.resource == PODS and not has_needs(request.obj)):
            return
        parts = list(_list_parts(request, request.obj))
        for path, part in parts:
            if not has_needs(part) or (request.resource == PODS and is_mirror_pod(part)):
                continue
            text, field = annotations_of(part)[NEEDS], f"{path}metadata.annotations[{NEEDS}]"
            old_parts = dict(_list_parts(request, request.old or {}))
            try:
                is_scheduled = request.resource == PODS and request.old is not None
                is_unchanged = text == annotations_of(old_parts[path]).get(NEEDS)
                if spec_of(parts[-1][1]).get("nodeName") and not is_scheduled:
                    raise InvalidNeeds("pods with a nodeName cannot wait: use a nodeSelector instead")
                if not is_unchanged:
                    self._check_rights(request, view, text)
            except InvalidNeeds as error:
                cause = invalid(field, text, str(error))
                raise errors.invalid(request.resource.kind, request.name, request.resource.group, [cause]) from error

    def _check_rights(self, request: AdmissionRequest, view: View, text: str) -> None:
        """Raises InvalidNeeds, or Forbidden."""
        for need in parse_needs(text):
            if request.user.name not in _CONTROLLERS and not _may_get(
                self._authorize, request, view, need.group_resource, need.name
            ):
                raise request.forbidden(f'user "{request.user.name}" may not get {need.target}, which {NEEDS} names')


class ConfigHistory(Plugin):
    """Checks the annotation of the configuration history and the rights to its copies, and keeps these in an update."""

    name = "ConfigHistory"
    resources = (PODS, CONFIG_MAPS, SECRETS, *TEMPLATES)

    def __init__(self, authorize: Authorize) -> None:
        self._authorize = authorize

    def mutate(self, request: AdmissionRequest, view: View) -> None:
        if request.obj is not None and request.old is not None and request.resource in WORKLOADS:
            keep_copies(request.obj, request.old)

    def validate(self, request: AdmissionRequest, view: View) -> None:
        obj, resource = request.obj, request.resource
        if obj is None:
            return
        if resource.kind in CONFIG_RESOURCES and COPY_FOR in labels_of(obj):
            original = annotations_of(obj).get(COPY_OF, "")
            if not _may_get(self._authorize, request, view, resource.group_resource, original):
                raise request.forbidden(f'user "{request.user.name}" may not get "{original}", of which it is a copy')
        if resource in WORKLOADS and has_history(obj):
            for plural, name in sorted(_list_sources(obj) - _list_sources(request.old or {})):
                if request.user.name not in _CONTROLLERS and not _may_get(self._authorize, request, view, plural, name):
                    text = (
                        f'user "{request.user.name}" may not get {plural} "{name}", which {CONFIG_HISTORY} would copy'
                    )
                    raise request.forbidden(text)
        if request.subresource:
            return
        for path, part in _list_parts(request, obj):
            value = annotations_of(part).get(CONFIG_HISTORY)
            if value is None:
                continue
            if resource in WORKLOADS and not path:
                if value not in ("true", "false"):
                    cause = not_supported(f"metadata.annotations[{CONFIG_HISTORY}]", value, ("true", "false"))
                    raise errors.invalid(resource.kind, request.name, resource.group, [cause])
            elif controller_of(obj) is None:  # not an error, because charts put common annotations on all objects
                request.warn(
                    f"{path}metadata.annotations[{CONFIG_HISTORY}] has no effect: it belongs in the metadata of a"
                    " Deployment, StatefulSet or DaemonSet"
                )
