"""Validates conditions of the type metav1.Condition. Upstream does not validate those of Services and ServiceCIDRs.

Source: ValidateConditions in apimachinery's pkg/apis/meta/v1/validation.
"""

import re

from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.names import check_qualified_name
from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.validation import field as f

_BYTES_MAX = {"reason": 1024, "message": 32 * 1024}
_REASON = "[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?"
_REASON_MESSAGE = (
    "a condition reason must start with alphabetic character, optionally followed by a string of alphanumeric"
    " characters or '_,:', and must end with an alphanumeric character or '_' (e.g. 'my_name',  or 'MY_NAME',  or"
    f" 'MyName',  or 'ReasonA,ReasonB',  or 'ReasonA:ReasonB', regex used for validation is '{_REASON}')"
)


def validate_conditions(new: Object, old: Object) -> list[Cause]:
    return _validate_list(status_of(new), "status")


def validate_device_conditions(new: Object, old: Object) -> list[Cause]:
    """Validates the conditions that drivers report for the devices of a ResourceClaim."""
    devices = f.iterate_items(status_of(new), "devices", "status")
    return [cause for at, device in devices for cause in _validate_list(device, at)]


def _validate_list(parent: Object, path: str) -> list[Cause]:
    conditions = list(f.iterate_items(parent, "conditions", path))
    causes = f.find_duplicates((f"{at}.type", condition.get("type")) for at, condition in conditions)
    for at, condition in conditions:
        causes += f.check_string(f"{at}.type", condition.get("type", ""), check_qualified_name)
        causes += f.check_optional_enum(f"{at}.status", condition.get("status", ""), ("False", "True", "Unknown"))
        if (generation := condition.get("observedGeneration", 0)) < 0:
            causes.append(f.invalid(f"{at}.observedGeneration", generation, "must be greater than or equal to zero"))
        causes += f.check_required_keys(condition, at, "lastTransitionTime", "reason")
        if (reason := condition.get("reason")) and not re.fullmatch(_REASON, reason):
            causes.append(f.invalid(f"{at}.reason", reason, _REASON_MESSAGE))
        for key, bytes_max in _BYTES_MAX.items():
            if len(condition.get(key, "").encode()) > bytes_max:
                causes.append(f.too_long(f"{at}.{key}", bytes_max))
    return causes
