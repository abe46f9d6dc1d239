"""Creates the authentication, authorization and token signing of a separate apiserver from its flags.

security = from_flags(flags, env, address="10.0.0.1:6443")
"""

from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from cryptography import x509

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsError
from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.apiserver.decisions.authz.chain import AuthorizerChain
from k8sfromscratch.components.apiserver.identity.authentication import Authenticator
from k8sfromscratch.components.apiserver.identity.authentication_info import AuthenticationInfo
from k8sfromscratch.components.apiserver.identity.client_certificates import ClientCertificates
from k8sfromscratch.components.apiserver.identity.security import JWKS_PATH, Security
from k8sfromscratch.components.apiserver.identity.shared_secrets import TokenFileError, read_token_file
from k8sfromscratch.components.apiserver.identity.token_keys import (
    KeyFileError,
    VerificationKey,
    read_signing_key,
    read_verification_keys,
)
from k8sfromscratch.components.apiserver.identity.tokens import TokenIssuer, TokenVerifier
from k8sfromscratch.components.apiserver.requests.front_proxy import FrontProxy
from k8sfromscratch.core.configuration import ConfigurationError

if TYPE_CHECKING:
    from k8sfromscratch.components.apiserver.identity.oidc_settings import AuthenticationFile


def from_flags(flags: ApiServerFlags, env: Env, *, address: str) -> Security:
    """Creates the parts from the flags of a separate apiserver. Raises StartError.

    `address` is the host:port of this server for clients. OIDC discovery publishes it.
    """
    try:
        authorizer = AuthorizerChain(flags.authorization_mode)
    except ValueError as error:
        raise StartError(f"--authorization-mode: {error}") from error
    try:
        signing = (
            read_signing_key(flags.service_account_signing_key_file) if flags.service_account_signing_key_file else None
        )
        keys = [key for path in flags.service_account_key_file for key in read_verification_keys(path)]
        static = read_token_file(flags.token_auth_file) if flags.token_auth_file else {}
        certificates = ClientCertificates(
            _read_authorities(flags.client_ca_file), _read_authorities(flags.requestheader_client_ca_file)
        )
    except (KeyFileError, TokenFileError, pki.PkiError) as error:
        raise StartError(str(error)) from error
    issuers = flags.service_account_issuer
    authenticator = Authenticator(
        env.clock,
        certificates,
        _front_proxy(flags) if flags.requestheader_client_ca_file else None,
        static,
        _build_verifier(flags, [*keys, *([signing.public] if signing else [])]),
        flags.enable_bootstrap_token_auth,
        anonymous=flags.anonymous_auth,
    )
    authentication_file = _configure_oidc(flags, authenticator, env)
    return Security(
        env,
        authenticator,
        authorizer,
        TokenIssuer(issuers[0], signing) if signing is not None and issuers else None,
        int(flags.service_account_max_token_expiration),
        flags.service_account_extend_token_expiration,
        flags.service_account_jwks_uri or f"https://{flags.external_hostname or address}{JWKS_PATH}",
        AuthenticationInfo(
            _encode_pem(certificates.client_cas), _encode_pem(certificates.proxy_cas), authenticator.front_proxy
        ),
        authentication_file,
    )


def _build_verifier(flags: ApiServerFlags, keys: Sequence[VerificationKey]) -> TokenVerifier | None:
    """Returns the verifier of service account tokens, or None if there are no issuers. Raises StartError."""
    issuers = flags.service_account_issuer
    if keys and not issuers:
        raise StartError("--service-account-issuer is required with service account keys")
    if issuers and not keys:
        raise StartError(
            "--service-account-issuer needs --service-account-key-file or --service-account-signing-key-file"
        )
    return TokenVerifier(issuers, keys, flags.api_audiences or issuers) if issuers else None


def _configure_oidc(flags: ApiServerFlags, authenticator: Authenticator, env: Env) -> "AuthenticationFile | None":
    """Lets the authenticator accept the OIDC issuers of the flags. Raises StartError.

    Returns the file of --authentication-config, which the apiserver reads again when it changes.
    """
    if not flags.authentication_config and not flags.oidc_issuer_url:
        return None
    from k8sfromscratch.components.apiserver.identity.oidc_settings import load_authentication_file, oidc_from_flags

    if flags.authentication_config:
        return load_authentication_file(flags.authentication_config, authenticator, flags.service_account_issuer)
    try:
        authenticator.oidc = oidc_from_flags(flags, env.clock)
    except (ConfigurationError, TlsError) as error:
        raise StartError(f"--oidc-issuer-url: {error}") from error
    return None


def _front_proxy(flags: ApiServerFlags) -> FrontProxy:
    defaults = FrontProxy()
    return FrontProxy(
        tuple(flags.requestheader_allowed_names),
        tuple(name.lower() for name in flags.requestheader_username_headers) or defaults.username_headers,
        tuple(name.lower() for name in flags.requestheader_group_headers) or defaults.group_headers,
        defaults.uid_headers,
        tuple(name.lower() for name in flags.requestheader_extra_headers_prefix) or defaults.extra_prefixes,
    )


def _read_authorities(path: str) -> tuple[x509.Certificate, ...]:
    return pki.read_certificates(Path(path)) if path else ()


def _encode_pem(certificates: Iterable[x509.Certificate]) -> str:
    return "".join(pki.certificate_pem(certificate).decode() for certificate in certificates)
