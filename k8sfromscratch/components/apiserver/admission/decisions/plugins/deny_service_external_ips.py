"""DenyServiceExternalIPs: rejects new external IPs of Services.

A user could otherwise receive the traffic of other Services (CVE-2020-8554).

Source: plugin/pkg/admission/network/denyserviceexternalips/admission.go.
"""

from k8sfromscratch.api.registry import SERVICES
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.view import View


class DenyServiceExternalIPs(Plugin):
    name = "DenyServiceExternalIPs"
    resources = (SERVICES,)

    def validate(self, request: AdmissionRequest, view: View) -> None:
        if request.resource != SERVICES or request.subresource or request.obj is None:
            return
        present = request.old["spec"].get("externalIPs") or () if request.old is not None else ()
        if not set(request.obj["spec"].get("externalIPs") or ()).issubset(present):
            raise request.forbidden("Use of external IPs is denied by admission control")
