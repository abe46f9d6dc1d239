"""Secure port of a component that serves only health, metrics and profiles, over TLS.

Clients need no credentials for the health paths, because load balancers and probes have none. The component's guard
authorizes all other requests. Without a configured certificate the component creates a self-signed one, which is
sufficient because probes do not verify it.
"""

import tempfile
from collections import ChainMap
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Protocol

from prometheus_client import CollectorRegistry

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.http.messages import Handler, Request, Response, Upgrade
from k8sfromscratch.component_base.http.server import Server, serve
from k8sfromscratch.component_base.telemetry.health import PATHS, Check, health_handler, task_check
from k8sfromscratch.component_base.telemetry.profiling import ROOT, Profiling
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsError, TlsFiles

CLOSE_GRACE_S = 1.0

Guard = Callable[[Request], Awaitable[None]]
"""Raises ApiError if the client may not send the request."""


class SecurePortFlags(Protocol):
    """Flags that every such component has. A secure_port of 0 turns the port off."""

    @property
    def bind_address(self) -> str: ...
    @property
    def secure_port(self) -> int: ...
    @property
    def tls_cert_file(self) -> str: ...
    @property
    def tls_private_key_file(self) -> str: ...
    @property
    def client_ca_file(self) -> str: ...
    @property
    def profiling(self) -> bool: ...


@asynccontextmanager
async def secure_port(
    name: str,
    flags: SecurePortFlags,
    env: Env,
    registry: CollectorRegistry,
    guard: Guard,
    checks: dict[str, Check] | None = None,
) -> AsyncIterator[Server | None]:
    """Serves health and metrics while the block runs, with `profiling` also /debug/pprof. Yields None if the port is
    turned off. Raises StartError if the certificate cannot be used. The caller can add to `checks` at any time.
    """
    if not flags.secure_port:
        yield None
        return
    handler = health_handler(
        registry, ChainMap({} if checks is None else checks, {"ping": lambda: None}, task_check(env))
    )
    handler = _guarded(_with_profiles(handler) if flags.profiling else handler, guard)
    with tempfile.TemporaryDirectory(prefix=f"{name}-") as directory:
        files = (
            TlsFiles(flags.tls_cert_file, flags.tls_private_key_file)
            if flags.tls_cert_file
            else _self_signed(name, Path(directory), env)
        )
        try:
            server = await serve(
                handler, host=flags.bind_address, port=flags.secure_port, tls=files, client_ca_file=flags.client_ca_file
            )
        except TlsError as error:
            raise StartError(str(error)) from error
        try:
            yield server
        finally:
            await server.close(CLOSE_GRACE_S)


def _guarded(inner: Handler, guard: Guard) -> Handler:
    async def handle(request: Request) -> Response | Upgrade:
        if "/" + request.path.strip("/").partition("/")[0] not in PATHS:
            await guard(request)
        return await inner(request)

    return handle


def _with_profiles(inner: Handler) -> Handler:
    profiling = Profiling()

    async def handle(request: Request) -> Response | Upgrade:
        is_profile = request.path == ROOT or request.path.startswith(f"{ROOT}/")
        return await (profiling.handle(request) if is_profile else inner(request))

    return handle


def _self_signed(name: str, directory: Path, env: Env) -> TlsFiles:
    key = pki.make_key()
    certificate = pki.issue(pki.Spec(name, dns_names=("localhost",), usages=("server",)), key, None, env.clock.now())
    files = TlsFiles(str(directory / "tls.crt"), str(directory / "tls.key"))
    pki.write(Path(files.cert_file), pki.certificate_pem(certificate), pki.CERT_MODE)
    pki.write(Path(files.key_file), pki.key_pem(key), pki.KEY_MODE)
    return files
