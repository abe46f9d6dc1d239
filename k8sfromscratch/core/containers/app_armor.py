"""AppArmor profiles of containers, from the field `appArmorProfile` or from the annotation that older clients use.

The field replaced the annotation in v1.30.
"""

from k8sfromscratch.api.annotations import APP_ARMOR_PREFIX
from k8sfromscratch.api.objects import Object, annotations_of
from k8sfromscratch.api.pods import spec


def profile_of(pod: Object, container: Object) -> Object | None:
    """Returns the AppArmorProfile of a container, or None if the runtime selects the profile.

    The container's field has priority over its annotation, and the annotation over the pod's field.
    """
    container_profile: Object | None = (container.get("securityContext") or {}).get("appArmorProfile")
    pod_profile: Object | None = (pod["spec"].get("securityContext") or {}).get("appArmorProfile")
    annotation = annotations_of(pod).get(f"{APP_ARMOR_PREFIX}{container['name']}", "")
    return container_profile or _from_annotation(annotation) or pod_profile


def _from_annotation(value: str) -> Object | None:
    if value.startswith("localhost/"):
        return {"type": "Localhost", "localhostProfile": value.removeprefix("localhost/")}
    kind = {"runtime/default": "RuntimeDefault", "unconfined": "Unconfined"}.get(value)
    return {"type": kind} if kind else None


def requires_app_armor(pod: Object) -> bool:
    """Returns whether the pod needs a node with AppArmor."""
    profiles = [profile_of(pod, container) for container in spec.all_containers(pod)]
    return any(profile is not None and profile.get("type") != "Unconfined" for profile in profiles)
