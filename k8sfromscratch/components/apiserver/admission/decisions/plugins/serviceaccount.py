"""ServiceAccount: sets the service account of each pod, and mounts its token.

The default is the service account `default`. The account must exist. The token is mounted into each container that has
no other volume at this path, unless the pod or the account disables it:

    /var/run/secrets/kubernetes.io/serviceaccount/   token      short-lived, renewed by the kubelet
                                                     ca.crt     from the config map kube-root-ca.crt
                                                     namespace

The deprecated annotation enforce-mountable-secrets is not supported. Pods of accounts that set it to "true" are
rejected.

Source: plugin/pkg/admission/serviceaccount.
"""

from collections.abc import Callable

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object, annotations_of
from k8sfromscratch.api.pods.static_pods import is_mirror_pod
from k8sfromscratch.api.registry import PODS, SERVICE_ACCOUNTS
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.pods.references import list_pod_references
from k8sfromscratch.core.view import View

DEFAULT_ACCOUNT = "default"
MOUNT_PATH = "/var/run/secrets/kubernetes.io/serviceaccount"
VOLUME_PREFIX = "kube-api-access-"
TOKEN_EXPIRATION_S = 3607
"""One hour and seven seconds. The apiserver recognizes the tokens of pods by this value, and extends their lifetime."""
ENFORCE_ANNOTATION = "kubernetes.io/enforce-mountable-secrets"

_FILE_MODE = 0o644


class ServiceAccount(Plugin):
    name = "ServiceAccount"
    resources = (PODS,)
    is_thread_safe = True

    def __init__(self, random_suffix: Callable[[], str]) -> None:
        """`random_suffix` returns five characters, which make the name of the volume unique in the pod.

        All pods have the same suffix. Pods of one template are therefore equal, and cached results of their validation
        can be used again.
        """
        self._random_suffix = random_suffix
        self._volume = ""

    def mutate(self, request: AdmissionRequest, view: View) -> None:
        pod = request.obj
        if request.resource != PODS or request.subresource or request.operation != "CREATE" or pod is None:
            return
        if is_mirror_pod(pod):
            return
        spec = pod["spec"]
        if not spec.get("serviceAccountName"):
            spec["serviceAccountName"] = spec.get("serviceAccount") or DEFAULT_ACCOUNT
        spec["serviceAccount"] = spec["serviceAccountName"]
        account = _find_account(request, view)
        if _needs_token(pod, account):
            self._mount_token(spec)
        if not spec.get("imagePullSecrets") and account.get("imagePullSecrets"):
            spec["imagePullSecrets"] = [dict(secret) for secret in account["imagePullSecrets"]]

    def validate(self, request: AdmissionRequest, view: View) -> None:
        pod = request.obj
        # Ephemeral containers can also use Secrets. Their pod may be older than the annotation of its account.
        if (
            request.resource != PODS
            or (request.operation, request.subresource) not in (("CREATE", ""), ("UPDATE", "ephemeralcontainers"))
            or pod is None
        ):
            return
        if not is_mirror_pod(pod):
            account = _find_account(request, view)
            if annotations_of(account).get(ENFORCE_ANNOTATION) == "true":
                raise _build_refusal(
                    request,
                    f'the annotation {ENFORCE_ANNOTATION}="true" of its service account is deprecated and not'
                    " supported",
                )
            return
        if pod["spec"].get("serviceAccountName"):
            raise _build_refusal(request, "a mirror pod may not reference service accounts")
        bare = {**pod, "metadata": {**pod["metadata"], "annotations": {}}}
        if any(plural == "secrets" for plural, _, _ in list_pod_references(bare)):
            raise _build_refusal(request, "a mirror pod may not reference secrets")
        if any("serviceAccountToken" in source for source in _list_projected_sources(pod)):
            raise _build_refusal(request, "a mirror pod may not use ServiceAccountToken volume projections")

    def _mount_token(self, spec: Object) -> None:
        volumes = spec.get("volumes") or []
        present_name = next(
            (name for volume in volumes if (name := str(volume.get("name") or "")).startswith(VOLUME_PREFIX)), None
        )
        self._volume = self._volume or VOLUME_PREFIX + self._random_suffix()
        name = present_name or self._volume
        mounted = False
        for container in [*(spec.get("initContainers") or ()), *(spec.get("containers") or ())]:
            mounts = container.get("volumeMounts") or []
            if any(mount.get("mountPath") == MOUNT_PATH for mount in mounts):
                continue
            container["volumeMounts"] = [*mounts, {"name": name, "readOnly": True, "mountPath": MOUNT_PATH}]
            mounted = True
        if mounted and present_name is None:
            spec["volumes"] = [*volumes, build_token_volume(name)]


def build_token_volume(name: str) -> Object:
    return {
        "name": name,
        "projected": {
            "defaultMode": _FILE_MODE,
            "sources": [
                {"serviceAccountToken": {"expirationSeconds": TOKEN_EXPIRATION_S, "path": "token"}},
                {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
                {
                    "downwardAPI": {
                        "items": [
                            {"path": "namespace", "fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.namespace"}}
                        ]
                    }
                },
            ],
        },
    }


def _find_account(request: AdmissionRequest, view: View) -> Object:
    """Returns the service account of the pod.

    Raises Forbidden if it is missing: the kubelet could not start the pod.
    """
    assert request.obj is not None
    name = request.obj["spec"].get("serviceAccountName") or DEFAULT_ACCOUNT
    account = view.get(SERVICE_ACCOUNTS, name, request.namespace)
    if account is None:
        raise _build_refusal(
            request, f'error looking up service account {request.namespace}/{name}: serviceaccount "{name}" not found'
        )
    return account


def _needs_token(pod: Object, account: Object) -> bool:
    """Returns whether the token is mounted.

    The setting of the pod has priority over that of its account. The default is true.
    """
    for setting in (pod["spec"].get("automountServiceAccountToken"), account.get("automountServiceAccountToken")):
        if setting is not None:
            return bool(setting)
    return True


def _list_projected_sources(pod: Object) -> list[Object]:
    return [
        source
        for volume in pod["spec"].get("volumes") or ()
        for source in (volume.get("projected") or {}).get("sources") or ()
    ]


def _build_refusal(request: AdmissionRequest, reason: str) -> errors.Forbidden:
    return request.forbidden(reason)
