"""Runs the credential plugins of kubeconfigs (`users[].user.exec`), which return a token or a client certificate.

    KUBERNETES_EXEC_INFO={…ExecCredential with spec} ──► program ──► {…ExecCredential with status}

The credentials are kept until `expirationTimestamp`, or until the server rejects them.

Source: the API client.authentication.k8s.io, and client-go's plugin/pkg/client/auth/exec.
"""

import asyncio
import base64
import os
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

import orjson

from k8sfromscratch.api.times import parse_time
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.clock import Clock, SystemClock

GROUP = "client.authentication.k8s.io"
VERSIONS = (f"{GROUP}/v1", f"{GROUP}/v1beta1")
MODES = ("Never", "IfAvailable", "Always")
CLUSTER_EXTENSION = f"{GROUP}/exec"
"""The extension of a kubeconfig's cluster whose content the plugin receives."""
CLUSTER_FIELDS = (
    "server",
    "tls-server-name",
    "insecure-skip-tls-verify",
    "certificate-authority-data",
    "proxy-url",
    "disable-compression",
)


class CredentialPluginError(TransportError):
    """A credential plugin has returned no credentials, so that no request was sent."""


@dataclass(frozen=True, slots=True)
class PluginSettings:
    """The field `exec` of a kubeconfig's user. `cluster` is set if the plugin needs a description of the cluster."""

    api_version: str
    command: str
    arguments: Sequence[str]
    environment: Mapping[str, str] = field(repr=False)
    interactive_mode: str
    install_hint: str
    cluster: Mapping[str, Any] | None


@dataclass(frozen=True, slots=True)
class IssuedCredentials:
    """A token, a client certificate with its key in PEM format, or both."""

    token: str = field(repr=False)
    cert_data: bytes = field(repr=False)
    key_data: bytes = field(repr=False)
    expires_at: datetime | None


def parse_plugin(section: Mapping[str, Any], cluster: Mapping[str, Any]) -> PluginSettings:
    """Reads the field `exec`. `cluster` is that of the same context with `certificate-authority-data`. Raises ValueError."""
    version, command, mode = (section.get(name) or "" for name in ("apiVersion", "command", "interactiveMode"))
    if not command:
        raise ValueError("exec has no command")
    if version not in VERSIONS:
        raise ValueError(f"exec has the apiVersion {version!r}; supported are {' and '.join(VERSIONS)}")
    if not mode and version == VERSIONS[0]:
        raise ValueError("exec has no interactiveMode, which v1 requires")
    if mode and mode not in MODES:
        raise ValueError(f"exec has the interactiveMode {mode!r}; supported are {', '.join(MODES)}")
    variables = section.get("env") or []
    if not all(variable.get("name") for variable in variables):
        raise ValueError("exec has a variable without a name in env")
    return PluginSettings(
        version,
        command,
        [str(argument) for argument in section.get("args") or ()],
        {variable["name"]: str(variable.get("value") or "") for variable in variables},
        mode or "IfAvailable",
        str(section.get("installHint") or ""),
        _describe_cluster(cluster) if section.get("provideClusterInfo") else None,
    )


def _describe_cluster(cluster: Mapping[str, Any]) -> Mapping[str, Any]:
    described = {name: cluster[name] for name in CLUSTER_FIELDS if cluster.get(name)} | {"config": None}
    for extension in cluster.get("extensions") or ():
        if extension.get("name") == CLUSTER_EXTENSION:
            described["config"] = extension.get("extension")
    return described


class CredentialPlugin:
    def __init__(self, settings: PluginSettings, clock: Clock = SystemClock()) -> None:
        self._settings, self._clock = settings, clock
        self._issued: IssuedCredentials | None = None
        self._running = asyncio.Lock()

    async def get(self) -> IssuedCredentials:
        """Returns the present credentials. Runs the plugin the first time, and after they have expired. Concurrent callers
        share one run. Raises CredentialPluginError.
        """
        async with self._running:
            issued = self._issued
            if issued is None or (issued.expires_at is not None and issued.expires_at <= self._clock.now()):
                issued = self._issued = self._read(await self._run())
            return issued

    def discard(self, rejected: IssuedCredentials) -> None:
        """Forgets credentials that the server has rejected. The next request runs the plugin again."""
        if self._issued is rejected:
            self._issued = None

    async def _run(self) -> bytes:
        """Returns the output of the program. Its errors appear on the standard error of this process."""
        settings = self._settings
        is_interactive = settings.interactive_mode != "Never" and sys.stdin is not None and sys.stdin.isatty()
        if settings.interactive_mode == "Always" and not is_interactive:
            raise self._fail("it needs a terminal, and the standard input is not one")
        spec = {
            "interactive": is_interactive,
            **({"cluster": settings.cluster} if settings.cluster is not None else {}),
        }
        info = {"apiVersion": settings.api_version, "kind": "ExecCredential", "spec": spec}
        try:
            process = await asyncio.create_subprocess_exec(
                settings.command,
                *settings.arguments,
                env={**os.environ, **settings.environment, "KUBERNETES_EXEC_INFO": orjson.dumps(info).decode()},
                stdin=None if is_interactive else asyncio.subprocess.DEVNULL,
                stdout=asyncio.subprocess.PIPE,
            )
        except OSError as error:
            raise self._fail(f"it cannot be started: {error.strerror}", hint=settings.install_hint) from error
        try:
            output, _ = await process.communicate()
        finally:
            if process.returncode is None:
                process.terminate()
                await process.wait()
        if process.returncode:
            raise self._fail(f"it failed with exit code {process.returncode}", hint=settings.install_hint)
        return output

    def _read(self, output: bytes) -> IssuedCredentials:
        try:
            answer = orjson.loads(output)
            version, kind, status = answer.get("apiVersion"), answer.get("kind"), answer.get("status")
            if kind != "ExecCredential" or version != self._settings.api_version:
                raise self._fail(f"it returned {version} {kind}, not {self._settings.api_version} ExecCredential")
            if not status:
                raise self._fail("it returned no status")
            token, certificate, key = (
                str(status.get(name) or "") for name in ("token", "clientCertificateData", "clientKeyData")
            )
            expires = status.get("expirationTimestamp")
            expires_at = parse_time(expires).astimezone(UTC) if expires else None
        except (ValueError, TypeError, AttributeError) as error:
            # The output is left out, because it may contain a token.
            raise self._fail("its output is no ExecCredential") from error
        if bool(certificate) != bool(key):
            raise self._fail("it returned only one of clientCertificateData and clientKeyData")
        if not token and not certificate:
            raise self._fail("it returned neither a token nor a certificate")
        return IssuedCredentials(token, certificate.encode(), key.encode(), expires_at)

    def _fail(self, reason: str, *, hint: str = "") -> CredentialPluginError:
        message = f"the credential plugin {self._settings.command} of the kubeconfig returned no credentials: {reason}"
        return CredentialPluginError(f"{message}. {hint.strip()}" if hint else message)


def inline_authority(cluster: Mapping[str, Any], ca_data: bytes) -> Mapping[str, Any]:
    """Returns the cluster with the content of its CA file, which plugins receive."""
    return {**cluster, "certificate-authority-data": base64.b64encode(ca_data).decode()} if ca_data else cluster
