"""Checks claims for devices that need more than the object itself: CEL selectors, and access for administrators.

A claim with `adminAccess` can use devices of other pods. It is therefore only possible in namespaces with the label
`resource.kubernetes.io/admin-access: "true"`. Upstream's registry makes these checks, so no flag disables them.
"""

from collections.abc import Iterable

from k8sfromscratch.api import errors
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, labels_of, spec_of
from k8sfromscratch.api.registry import DEVICE_CLASSES, NAMESPACES, RESOURCE_CLAIM_TEMPLATES, RESOURCE_CLAIMS
from k8sfromscratch.api.validation.field import forbidden, invalid, iterate_items
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.view import View

ADMIN_LABEL = "resource.kubernetes.io/admin-access"
_ADMIN_TEXT = f"admin access to devices requires the `{ADMIN_LABEL}: true` label on the containing namespace"


class DeviceSelectors(Plugin):
    name = "DeviceSelectors"
    resources = (DEVICE_CLASSES, RESOURCE_CLAIMS, RESOURCE_CLAIM_TEMPLATES)
    is_thread_safe = True

    def validate(self, request: AdmissionRequest, view: View) -> None:
        if request.operation not in ("CREATE", "UPDATE") or request.subresource or request.obj is None:
            return
        if request.old is not None and request.old.get("spec") == request.obj.get("spec"):
            return
        spec = spec_of(request.obj)
        options: list[tuple[str, Object]] = []
        if request.resource == DEVICE_CLASSES:
            options.append(("spec", spec))
        elif request.resource == RESOURCE_CLAIMS:
            options += _list_options(spec, "spec")
        elif request.resource == RESOURCE_CLAIM_TEMPLATES:
            options += _list_options(spec_of(spec), "spec.spec")
        causes = [cause for at, option in options for cause in _check_selectors(option, at)]
        admin = [at for at, option in options if option.get("adminAccess")]
        if admin and not _is_admin_namespace(view, request.namespace):
            causes += [forbidden(f"{at.removesuffix('.exactly')}.exactly.adminAccess", _ADMIN_TEXT) for at in admin]
        if causes:
            name = request.name or request.obj["metadata"].get("name", "")
            raise errors.invalid(request.resource.kind, name, request.resource.group, causes)


def _list_options(spec: Object, path: str) -> Iterable[tuple[str, Object]]:
    """Yields (path, option) for each option of each request."""
    for at, request in iterate_items(spec.get("devices") or {}, "requests", f"{path}.devices"):
        if request.get("exactly"):
            yield f"{at}.exactly", request["exactly"]
        yield from iterate_items(request, "firstAvailable", at)


def _check_selectors(option: Object, path: str) -> Iterable[Cause]:
    from k8sfromscratch.core.dra.selectors import check_expression  # most clusters have no devices

    for at, selector in iterate_items(option, "selectors", path):
        expression = (selector.get("cel") or {}).get("expression") or ""
        try:
            check_expression(expression)
        except ValueError as error:
            yield invalid(f"{at}.cel.expression", expression, f"compilation failed: {error}")


def _is_admin_namespace(view: View, name: str) -> bool:
    namespace = view.get(NAMESPACES, name)
    return namespace is not None and labels_of(namespace).get(ADMIN_LABEL) == "true"
