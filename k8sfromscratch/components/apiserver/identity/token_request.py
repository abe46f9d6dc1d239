"""The subresource serviceaccounts/NAME/token: creates a signed token for a TokenRequest.

Kubelets request the tokens of their pods with it, and so does `kubectl create token`. The admission plugin
NodeRestriction limits the tokens that a kubelet can request.
"""

from collections.abc import Callable
from datetime import timedelta
from functools import partial
from typing import Any

from k8sfromscratch.api import errors
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, metadata_of, spec_of
from k8sfromscratch.api.registry import NODES, PODS, SECRETS, SERVICE_ACCOUNTS
from k8sfromscratch.api.schema.null_fields import with_nulls
from k8sfromscratch.api.times import format_time
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Response
from k8sfromscratch.components.apiserver.admission.phases import Admission, build_options
from k8sfromscratch.components.apiserver.identity.tokens import TokenIssuer
from k8sfromscratch.components.apiserver.identity.typed_body import read_typed_body
from k8sfromscratch.components.apiserver.requests import negotiation, responses
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.store.feed import Feed
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.view import View

_AUTHENTICATION = "authentication.k8s.io/v1"
DEFAULT_S = 3600
MIN_S = 600
MAX_S = 1 << 32

EXTENDED_REQUEST_S = 3607
"""The lifetime that kubelets request for kube-api-access volumes. Only requests with exactly this value are extended."""
EXTENDED_S = 365 * 24 * 3600
"""The lifetime that these tokens get instead, because old programs read their token only once. The claim `warnafter`
contains the requested end.
"""

_BINDABLE = {("v1", "Pod"): PODS, ("v1", "Secret"): SECRETS, ("v1", "Node"): NODES}


class TokenRequests:
    """Creates the tokens of service accounts.

    `max_s` is --service-account-max-token-expiration (0: no limit). `extend` is
    --service-account-extend-token-expiration.
    """

    def __init__(
        self,
        issuer: TokenIssuer,
        api_audiences: tuple[str, ...],
        feed: Feed,
        admission: Admission,
        env: Env,
        *,
        max_s: int = 0,
        extend: bool = True,
    ) -> None:
        self._issuer, self._api_audiences, self._feed, self._admission, self._env = (
            issuer,
            api_audiences,
            feed,
            admission,
            env,
        )
        self._max_s, self._extend = max_s, extend

    async def create(self, call: Call) -> Response:
        output = negotiation.choose_output(call.request)
        body = await read_typed_body(call, _AUTHENTICATION, "TokenRequest")
        # The cache may not contain the account or the pod yet, if the client has just created it.
        await self._feed.caught_up()
        return await call.run(responses.from_object, with_nulls(await self.answer(body, call)), output, 201)

    async def answer(self, request: Object, call: Call) -> Object:
        """Returns the TokenRequest with a token in its status.

        Raises NotFound, Invalid, Conflict, BadRequest, Forbidden.
        """
        name, namespace = call.info.name, call.namespace
        account = call.objects.get(SERVICE_ACCOUNTS, name, namespace)
        if account is None:
            raise errors.not_found("serviceaccounts", name)
        spec = _parse_spec(request, name, namespace)
        spec.setdefault("expirationSeconds", DEFAULT_S)
        now = self._env.clock.now()
        metadata = {
            **metadata_of(request),
            "name": name,
            "namespace": namespace,
            "creationTimestamp": format_time(now),
        }
        answer: Object = {"apiVersion": _AUTHENTICATION, "kind": "TokenRequest", "metadata": metadata, "spec": spec}
        admitted = AdmissionRequest(
            "CREATE",
            SERVICE_ACCOUNTS,
            "token",
            namespace,
            name,
            call.user,
            answer,
            None,
            call.dry_run,
            call.warnings,
            call.audit_annotations,
        )
        admitted.options = partial(build_options, call, "CreateOptions")
        await self._admission.mutate(admitted)
        await self._admission.validate(admitted)
        # A webhook can have replaced the object with a patched one.
        assert admitted.obj is not None
        answer, spec = admitted.obj, _parse_spec(admitted.obj, name, namespace)
        answer["spec"] = spec
        if not spec.get("audiences"):
            spec["audiences"] = list(self._api_audiences)
        bound = self._find_bound_objects(call.objects, spec.get("boundObjectRef"), account, namespace)
        spec.setdefault("expirationSeconds", DEFAULT_S)
        if self._max_s:
            spec["expirationSeconds"] = min(spec["expirationSeconds"], self._max_s)
        asked_s = spec["expirationSeconds"]
        extended = (
            self._extend
            and asked_s == EXTENDED_REQUEST_S
            and "pod" in bound
            and set(spec["audiences"]) <= set(self._api_audiences)
        )
        token = self._issuer.sign(
            account,
            spec["audiences"],
            now,
            EXTENDED_S if extended else asked_s,
            self._env.uid(),
            bound=bound,
            warn_after_s=asked_s if extended else 0,
        )
        answer["status"] = {"token": token, "expirationTimestamp": format_time(now + timedelta(seconds=asked_s))}
        return answer

    def _find_bound_objects(self, view: View, ref: Object | None, account: Object, namespace: str) -> dict[str, Object]:
        if ref is None:
            return {}
        resource = _BINDABLE.get((ref.get("apiVersion") or "v1", ref.get("kind", "")))
        if resource is None:
            raise errors.BadRequest(
                f'cannot bind token for serviceaccount "{account["metadata"]["name"]}" to object of type'
                f" {ref.get('kind')}"
            )
        name = ref.get("name", "")
        obj = view.get(resource, name, namespace if resource.namespaced else None)
        if obj is None:
            raise errors.not_found(resource.plural, name)
        if ref.get("uid") and ref["uid"] != obj["metadata"]["uid"]:
            why = (
                f"the UID in the bound object reference ({ref['uid']}) does not match the UID in record. The object"
                " might have been deleted and then recreated"
            )
            raise errors.conflict(resource.plural, name, "", why)
        bound = {resource.kind.lower(): obj}
        if resource is PODS:
            if obj["spec"].get("serviceAccountName") != account["metadata"]["name"]:
                raise errors.BadRequest(
                    f'cannot bind token for serviceaccount "{account["metadata"]["name"]}" to pod running with'
                    " different serviceaccount name."
                )
            node = view.get(NODES, obj["spec"].get("nodeName") or "")
            if node is not None:
                bound["node"] = node
        return bound


def _parse_spec(request: Object, name: str, namespace: str) -> Object:
    """Checks a TokenRequest and returns a copy of its spec. Raises BadRequest, Invalid."""
    metadata = metadata_of(request)
    for field, wanted in (("name", name), ("namespace", namespace)):
        if metadata.get(field) not in (None, "", wanted):
            raise errors.BadRequest(
                f"the {field} of the provided object does not match the {field} sent on the request"
            )
    spec = spec_of(request)
    if not isinstance(spec, dict):
        raise errors.BadRequest("TokenRequest.spec: must be an object")
    spec = dict(spec)
    _check_type(
        spec, "expirationSeconds", lambda value: isinstance(value, int) and not isinstance(value, bool), "an integer"
    )
    _check_type(
        spec,
        "audiences",
        lambda value: isinstance(value, list) and all(isinstance(item, str) for item in value),
        "a list of strings",
    )
    _check_type(spec, "boundObjectRef", lambda value: isinstance(value, dict), "an object")
    seconds = spec.get("expirationSeconds", DEFAULT_S)
    if seconds < MIN_S:
        why = "may not specify a duration less than 10 minutes"
    elif seconds > MAX_S:
        why = "may not specify a duration larger than 2^32 seconds"
    else:
        return spec
    raise errors.invalid(
        "TokenRequest",
        name,
        "authentication.k8s.io",
        [Cause("FieldValueInvalid", f"Invalid value: {seconds}: {why}", "spec.expirationSeconds")],
    )


def _check_type(spec: Object, field: str, right: Callable[[Any], bool], what: str) -> None:
    if spec.get(field) is None:
        spec.pop(field, None)
    elif not right(spec[field]):
        raise errors.BadRequest(f"TokenRequest.spec.{field}: must be {what}")
