"""OwnerReferencesPermissionEnforcement: protects `metadata.ownerReferences`, which control the garbage collector.

    change                                          the user needs
    other references in an existing object          `delete` on this object, because the collector may then delete it
    a new reference with `blockOwnerDeletion`       `update` on the subresource `finalizers` of the owner

Source: plugin/pkg/admission/gc.
"""

from typing import Protocol, cast

from k8sfromscratch.api.objects import Object, metadata_of
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.components.apiserver.admission.decisions.plugins.certificates import Authorize
from k8sfromscratch.components.apiserver.decisions.authz.view import CachedView
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.identity.access import Attributes
from k8sfromscratch.core.view import View


class KindView(CachedView, Protocol):
    """A view that also knows the served kinds, including custom ones."""

    def find_resource(self, api_version: str, kind: str) -> Resource | None: ...


class OwnerReferencesPermissionEnforcement(Plugin):
    name = "OwnerReferencesPermissionEnforcement"

    def __init__(self, authorize: Authorize) -> None:
        self._authorize = authorize

    def validate(self, request: AdmissionRequest, view: View) -> None:
        resource, user = request.resource, request.user
        if request.obj is None or (resource == PODS and request.subresource == "status"):
            return
        references, before = _list_references(request.obj), _list_references(request.old or {})
        if references == before:
            return
        deletion = Attributes(
            user,
            "delete",
            request.namespace,
            resource.group,
            resource.version,
            resource.plural,
            request.subresource,
            request.name,
        )
        if request.old is not None and not self._allows(deletion, view):
            raise request.forbidden("cannot set an ownerRef on a resource you can't delete")
        blocked = {reference.get("uid") for reference in before if reference.get("blockOwnerDeletion")}
        for reference in references:
            if reference.get("blockOwnerDeletion") and reference.get("uid") not in blocked:
                self._check_blocking(request, reference, view)

    def _check_blocking(self, request: AdmissionRequest, reference: Object, view: View) -> None:
        """With the permission to set all finalizers, a user can name a kind that is not served yet."""
        any_owner = Attributes(request.user, "update", "", "*", "*", "*", "finalizers", "*")
        if self._allows(any_owner, view):
            return
        api_version, kind = reference.get("apiVersion", ""), reference.get("kind", "")
        owner = cast(KindView, view).find_resource(api_version, kind)
        if owner is None:
            raise request.forbidden(
                "cannot set blockOwnerDeletion in this case because cannot find RESTMapping for"
                f' APIVersion {api_version} Kind {kind}: no matches for kind "{kind}" in version "{api_version}"'
            )
        this_owner = any_owner._replace(
            namespace=request.namespace if owner.namespaced else "",
            group=owner.group,
            version=owner.version,
            resource=owner.plural,
            name=reference.get("name", ""),
        )
        if not self._allows(this_owner, view):
            raise request.forbidden(
                "cannot set blockOwnerDeletion if an ownerReference refers to a resource you can't set finalizers on"
            )

    def _allows(self, attributes: Attributes, view: View) -> bool:
        return self._authorize(attributes, cast(CachedView, view)).allowed


def _list_references(obj: Object) -> list[Object]:
    return metadata_of(obj).get("ownerReferences") or []
