"""Configures OIDC issuers from the --oidc-* flags or the file of --authentication-config.

The file is read again while the apiserver runs. If a changed file is invalid, the apiserver logs the error and keeps
the previous configuration.
"""

import asyncio
import logging
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.component_base.configuration_file import decode_yaml, read_content
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.tls.contexts import TlsError
from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.apiserver.decisions.authn.configuration import (
    AuthenticationConfiguration,
    JwtAuthenticator,
)
from k8sfromscratch.components.apiserver.identity.authentication import Authenticator
from k8sfromscratch.components.apiserver.identity.oidc import ALGORITHMS, OidcAuthenticator
from k8sfromscratch.core.configuration import ConfigurationError

if TYPE_CHECKING:
    from k8sfromscratch.components.apiserver.server import ApiServer

log = logging.getLogger(__name__)

RELOAD_EVERY_S = 10.0


class AuthenticationFile:
    def __init__(self, path: Path, authenticator: Authenticator, own_issuers: Sequence[str]) -> None:
        """`own_issuers` are the issuers of service-account tokens. The file must not contain them."""
        self.path = path
        self._authenticator, self._own_issuers = authenticator, frozenset(own_issuers)
        self._content = b""
        self._is_anonymous_by_flag = authenticator.anonymous

    def apply(self, content: bytes) -> bool:
        """Applies the file's content to the authenticator.

        Returns whether the file contains the setting `anonymous`. Raises ConfigurationError, TlsError.
        """
        self._content = content
        configuration = AuthenticationConfiguration.parse(decode_yaml(content))
        for each in configuration.jwt:
            if each.issuer.url in self._own_issuers:
                raise ConfigurationError(f"{each.issuer.url} is the issuer of service-account tokens")
        authenticator = self._authenticator
        oidc = authenticator.oidc or OidcAuthenticator(authenticator.clock)
        oidc.configure(configuration.jwt)
        authenticator.oidc = oidc
        anonymous = configuration.anonymous
        authenticator.anonymous = self._is_anonymous_by_flag if anonymous is None else anonymous.enabled
        authenticator.anonymous_paths = frozenset(each.path for each in (anonymous.conditions if anonymous else ()))
        return anonymous is not None

    async def start(self, server: "ApiServer") -> None:
        """Starts to reload the file when it changes. This is a post-start hook."""
        server.tasks.start("authentication configuration", self._follow)

    async def _follow(self) -> None:
        while True:
            await asyncio.sleep(RELOAD_EVERY_S)
            try:
                content = read_content(self.path)
                if content != self._content:
                    self.apply(content)
                    log.info("reloaded the authentication configuration %s", self.path)
            except (ConfigurationError, TlsError) as error:
                log.error("kept the previous authentication configuration, because %s is invalid: %s", self.path, error)


def load_authentication_file(path: str, authenticator: Authenticator, own_issuers: Sequence[str]) -> AuthenticationFile:
    """Applies the file of --authentication-config to the authenticator. Raises StartError."""
    is_anonymous_by_flag = authenticator.anonymous
    file = AuthenticationFile(Path(path), authenticator, own_issuers)
    try:
        if file.apply(read_content(file.path)) and not is_anonymous_by_flag:
            raise ConfigurationError("anonymous cannot be configured together with --anonymous-auth=false")
    except (ConfigurationError, TlsError) as error:
        raise StartError(f"--authentication-config: {error}") from error
    return file


def oidc_from_flags(flags: ApiServerFlags, clock: Clock) -> OidcAuthenticator:
    """Creates the authenticator for the --oidc-* flags. Raises ConfigurationError, TlsError."""
    prefix = flags.oidc_username_prefix
    if not prefix and flags.oidc_username_claim != "email":
        prefix = f"{flags.oidc_issuer_url}#"
    mappings = {"username": {"claim": flags.oidc_username_claim, "prefix": "" if prefix == "-" else prefix}}
    if flags.oidc_groups_claim:
        mappings["groups"] = {"claim": flags.oidc_groups_claim, "prefix": flags.oidc_groups_prefix}
    required = [pair.partition("=") for pair in flags.oidc_required_claim]
    if not all(equals for _, equals, _ in required):
        raise ConfigurationError("--oidc-required-claim must have the form KEY=VALUE")
    unknown = sorted(set(flags.oidc_signing_algs).difference(ALGORITHMS))
    if unknown:
        raise ConfigurationError(f"--oidc-signing-algs: unsupported {unknown}, supported are {list(ALGORITHMS)}")
    issuer = {"url": flags.oidc_issuer_url, "audiences": [flags.oidc_client_id]}
    if flags.oidc_ca_file:
        issuer["certificateAuthority"] = read_content(Path(flags.oidc_ca_file)).decode(errors="replace")
    parsed = JwtAuthenticator.parse(
        {
            "issuer": issuer,
            "claimMappings": mappings,
            "claimValidationRules": [{"claim": claim, "requiredValue": value} for claim, _, value in required],
        }
    )
    oidc = OidcAuthenticator(clock)
    oidc.configure([parsed], flags.oidc_signing_algs)
    return oidc
