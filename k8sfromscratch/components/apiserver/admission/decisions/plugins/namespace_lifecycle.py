"""NamespaceLifecycle: rejects new objects in missing or terminating namespaces, and protects the initial namespaces."""

from k8sfromscratch.api import errors
from k8sfromscratch.api.registry import NAMESPACES
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.view import View

PROTECTED = frozenset({"default", "kube-system", "kube-public"})


class NamespaceLifecycle(Plugin):
    name = "NamespaceLifecycle"

    def mutate(self, request: AdmissionRequest, view: View) -> None:
        """Rejects the request in this phase, so that later plugins do not report other missing objects first."""
        resource = request.resource
        if request.operation != "CREATE" or not resource.namespaced:
            return
        namespace = view.get(NAMESPACES, request.namespace)
        if namespace is None:
            raise errors.not_found(NAMESPACES.plural, request.namespace)
        if "deletionTimestamp" in namespace["metadata"]:
            reason = f"unable to create new content in namespace {request.namespace} because it is being terminated"
            error = request.forbidden(reason)
            cause = {
                "reason": "NamespaceTerminating",
                "message": f"namespace {request.namespace} is being terminated",
                "field": "metadata.namespace",
            }
            error.details["causes"] = [cause]
            raise error

    def validate(self, request: AdmissionRequest, view: View) -> None:
        resource = request.resource
        if request.operation == "DELETE" and resource == NAMESPACES and request.name in PROTECTED:
            raise errors.forbidden(resource.plural, request.name, resource.group, "this namespace may not be deleted")
