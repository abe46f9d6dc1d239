"""The apiserver's authentication, authorization and token signing, as `ApiServerOptions` needs them.

security = embedded(env, signing_key, …)  # or `security_flags.from_flags`
ApiServerOptions(
    authenticator=security.authenticator,
    authorizer=security.authorizer,
    admission=…,  # with security.plugins
    routes=security.routes,
    paths=security.paths,
    hooks=(*HOOKS, ROLES_HOOK, *security.hooks),  # from `bootstrap.hooks`
)
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import field
from functools import cache
from typing import TYPE_CHECKING

import orjson
from cryptography import x509

from k8sfromscratch.common.records import mutable_record
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.admission.decisions.plugins.certificates import CertificateRequester
from k8sfromscratch.components.apiserver.admission.decisions.plugins.claim_status import ClaimStatusRights
from k8sfromscratch.components.apiserver.admission.decisions.plugins.device_selectors import DeviceSelectors
from k8sfromscratch.components.apiserver.admission.decisions.plugins.escalation import EscalationCheck
from k8sfromscratch.components.apiserver.admission.decisions.plugins.workload_annotations import (
    ConfigHistory,
    StartOrder,
    StartOrderGate,
)
from k8sfromscratch.components.apiserver.decisions.authz.chain import AuthorizerChain
from k8sfromscratch.components.apiserver.identity.authentication import Authenticator
from k8sfromscratch.components.apiserver.identity.client_certificates import ClientCertificates
from k8sfromscratch.components.apiserver.identity.reviews import Reviews
from k8sfromscratch.components.apiserver.identity.token_keys import (
    SigningKey,
    jwks,
)
from k8sfromscratch.components.apiserver.identity.token_request import TokenRequests
from k8sfromscratch.components.apiserver.identity.tokens import TokenIssuer, TokenVerifier, openid_configuration
from k8sfromscratch.components.apiserver.requests.call import Route, Verb
from k8sfromscratch.core.admission.types import Plugin
from k8sfromscratch.core.identity.access import UserInfo

if TYPE_CHECKING:
    from k8sfromscratch.components.apiserver.identity.authentication_info import AuthenticationInfo
    from k8sfromscratch.components.apiserver.identity.oidc_settings import AuthenticationFile
    from k8sfromscratch.components.apiserver.server import ApiServer

CONFIGURATION_PATH, JWKS_PATH = "/.well-known/openid-configuration", "/openid/v1/jwks"
EMBEDDED_ISSUER = "https://kubernetes.default.svc.cluster.local"

_CACHED_AN_HOUR = {"Cache-Control": "public, max-age=3600"}


@mutable_record
class Security:
    """The parts that `ApiServerOptions` needs. `issuer` is None without a signing key; no tokens can be created then."""

    env: Env
    authenticator: Authenticator
    authorizer: AuthorizerChain
    issuer: TokenIssuer | None = None
    token_max_s: int = 0
    extend_tokens: bool = True
    jwks_uri: str = ""
    info: "AuthenticationInfo | None" = None
    authentication_file: "AuthenticationFile | None" = None
    plugins: tuple[Plugin, ...] = field(init=False)
    """Admission plugins that enforce authorization and check devices. A flag can disable only StartOrderGate."""

    def __post_init__(self) -> None:
        escalation = () if self.authorizer.rbac is None else (EscalationCheck(self.authorizer, self.authorizer.rbac),)
        rights = ClaimStatusRights(self.authorizer.authorize)
        annotations = (
            StartOrderGate(),
            StartOrder(self.authorizer.authorize),
            ConfigHistory(self.authorizer.authorize),
        )
        self.plugins = (CertificateRequester(), DeviceSelectors(), rights, *annotations, *escalation)

    def routes(self, server: "ApiServer") -> Mapping[Route, Verb]:
        table = dict(Reviews(self.authenticator, self.authorizer, server.view, self.env).routes())
        if self.issuer is not None:
            audiences = self._verifier.api_audiences
            requests = TokenRequests(
                self.issuer,
                audiences,
                server.feed,
                server.admission,
                self.env,
                max_s=self.token_max_s,
                extend=self.extend_tokens,
            )
            table["serviceaccounts", "token", "create"] = requests.create
        return table

    @property
    def paths(self) -> Mapping[str, Callable[[Request, UserInfo], Awaitable[Response]]]:
        if self.authenticator.service_accounts is None:
            return {}
        keys = self._verifier.keys
        configuration = openid_configuration(self._verifier.issuers[0], self.jwks_uri, keys)
        return {
            CONFIGURATION_PATH: _serve_document(lambda: configuration, "application/json"),
            JWKS_PATH: _serve_document(lambda: jwks(keys), "application/jwk-set+json"),
        }

    @property
    def hooks(self) -> tuple[tuple[str, "Callable[[ApiServer], Awaitable[None]]"], ...]:
        """Post-start hooks. They must run after the hook that creates the system namespaces."""
        info = () if self.info is None else (("start-cluster-authentication-info-controller", self.info.publish),)
        reload = (
            ()
            if self.authentication_file is None
            else (("start-authentication-config-reload", self.authentication_file.start),)
        )
        return (*info, *reload)

    @property
    def _verifier(self) -> TokenVerifier:
        assert self.authenticator.service_accounts is not None
        return self.authenticator.service_accounts


def embedded(
    env: Env,
    signing_key: pki.PrivateKey,
    *,
    tokens: Mapping[str, UserInfo],
    address: str,
    modes: tuple[str, ...] = ("Node", "RBAC"),
    client_cas: Sequence[x509.Certificate] = (),
    authentication_config: str = "",
) -> Security:
    """Creates the authentication and authorization of a cluster in one process. Raises StartError.

    It accepts static tokens, service account tokens, certificates of `client_cas`, and anonymous requests.
    `signing_key` signs the service account tokens that the apiserver issues. `modes` are the authorizers. The file
    `authentication_config` may name OIDC issuers.
    """
    signing = SigningKey.of(signing_key)
    verifier = TokenVerifier([EMBEDDED_ISSUER], [signing.public], [EMBEDDED_ISSUER])
    authenticator = Authenticator(
        env.clock, ClientCertificates(client_cas), static_tokens=tokens, service_accounts=verifier
    )
    authentication_file = None
    if authentication_config:
        from k8sfromscratch.components.apiserver.identity.oidc_settings import load_authentication_file

        authentication_file = load_authentication_file(authentication_config, authenticator, [EMBEDDED_ISSUER])
    return Security(
        env,
        authenticator,
        AuthorizerChain(modes),
        TokenIssuer(EMBEDDED_ISSUER, signing),
        jwks_uri=f"https://{address}{JWKS_PATH}",
        authentication_file=authentication_file,
    )


def _serve_document(
    build: Callable[[], object], content_type: str
) -> Callable[[Request, UserInfo], Awaitable[Response]]:
    """Returns a handler for a document. `build` creates it for the first request."""
    encode = cache(lambda: orjson.dumps(build()))

    async def answer(request: Request, user: UserInfo) -> Response:
        return Response(200, encode(), content_type, dict(_CACHED_AN_HOUR))

    return answer
