"""Names of the plugins that provide volumes, as paths and metrics contain them: `kubernetes.io/empty-dir`."""

from k8sfromscratch.api.objects import Object

_NAMES = {
    "emptyDir": "empty-dir",
    "configMap": "configmap",
    "secret": "secret",
    "projected": "projected",
    "downwardAPI": "downward-api",
    "hostPath": "host-path",
    "nfs": "nfs",
    "local": "local-volume",
    "csi": "csi",
    "image": "image",
}


def find_plugin(source: Object) -> str:
    """Returns the plugin of a volume in a pod's spec, or of the spec of a persistent volume.

    The name contains the driver of a CSI volume. It is empty if the source is unknown, for example that of a claim.
    """
    kind = next((key for key in source if key in _NAMES), "emptyDir" if source.keys() <= {"name"} else "")
    if not kind:
        return ""
    driver = f":{source[kind].get('driver', '')}" if kind == "csi" else ""
    return f"kubernetes.io/{_NAMES[kind]}{driver}"
