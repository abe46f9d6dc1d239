"""Starts kube-apiserver.

run(flags, env)             a separate process with etcd and TLS
running(flags, env)         the same during an `async with` block, for programs that also run other components

`embedded` creates an apiserver that is part of another process, and `workers` runs one as several processes.
"""

import asyncio
import logging
import socket
import tempfile
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from functools import partial
from ipaddress import IPv4Network
from pathlib import Path
from typing import TYPE_CHECKING

from k8sfromscratch.api.enablement import select_betas
from k8sfromscratch.api.errors import BadRequest, NotAcceptable
from k8sfromscratch.component_base import memory
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.configuration_file import decode_yaml, read_content
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import HTTP2_STREAMS_MAX, Server, serve
from k8sfromscratch.component_base.telemetry.profiling import TEXT, Profiling
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsError, TlsFiles, reloading_client_context
from k8sfromscratch.component_base.tls.protocol import protocol_of
from k8sfromscratch.component_base.tls.serving_certificate import find_or_create_certificate
from k8sfromscratch.components.apiserver.admission.decisions.chain import RESOURCE_QUOTA, UnknownPlugin, build_chain
from k8sfromscratch.components.apiserver.admission.decisions.configuration import AdmissionConfiguration
from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.apiserver.embedded import (
    create_encryption,
    create_metrics_api,
    create_quota,
    create_routes,
    list_hooks,
)
from k8sfromscratch.components.apiserver.handler import requests_log
from k8sfromscratch.components.apiserver.identity import security_flags
from k8sfromscratch.components.apiserver.identity.security import Security
from k8sfromscratch.components.apiserver.nodes.kubelet import Kubelets, kubelets_from_flags
from k8sfromscratch.components.apiserver.requests.names import generate_suffix
from k8sfromscratch.components.apiserver.server import ApiServer, ApiServerOptions
from k8sfromscratch.components.apiserver.services.allocation import Ranges, parse_networks
from k8sfromscratch.components.apiserver.verbs import component_statuses
from k8sfromscratch.core.configuration import ConfigurationError
from k8sfromscratch.core.identity.access import UserInfo
from k8sfromscratch.core.network.families import format_host, get_version, name_family
from k8sfromscratch.storage.interface import Storage
from k8sfromscratch.storage.remote import RemoteStorage

if TYPE_CHECKING:
    from k8sfromscratch.components.apiserver.audit.auditor import MakeAuditor
    from k8sfromscratch.components.apiserver.published.other_workers import OtherWorkers
    from k8sfromscratch.core.telemetry.tracing.configuration import TracingConfiguration

log = logging.getLogger(__name__)

_V_REQUESTS = 4
"""The smallest value of --v with which each request is logged. Upstream logs requests from the same value on."""
_DRAIN_S = 5.0
"""How long running requests can continue when the apiserver stops. Watches end immediately."""


async def run(flags: ApiServerFlags, env: Env) -> None:
    """Runs the apiserver until it is canceled. Raises StartError."""
    async with running(flags, env) as server:
        await server.tasks.wait()


@asynccontextmanager
async def running(
    flags: ApiServerFlags, env: Env, *, simulated_pods: IPv4Network | None = None, kubelets: Kubelets | None = None
) -> AsyncIterator[ApiServer]:
    """Runs the apiserver during the block, which begins when the apiserver is ready. Raises StartError.

    The block must await `tasks.wait()` of the apiserver, because a failed task must end the process.
    `ApiServerOptions` describes `simulated_pods`. With it, the caller runs the controllers and the scheduler.
    `kubelets` replaces the --kubelet-… flags.
    """
    if flags.workers > 1:
        raise StartError(
            f"--workers={flags.workers} needs an apiserver that shares its process with no other component"
        )
    async with serving(flags, env, simulated_pods=simulated_pods, kubelets=kubelets) as (server, _):
        yield server


@asynccontextmanager
async def serving(
    flags: ApiServerFlags,
    env: Env,
    *,
    simulated_pods: IPv4Network | None = None,
    kubelets: Kubelets | None = None,
    other_workers: "OtherWorkers | None" = None,
    opened: socket.socket | None = None,
) -> AsyncIterator[tuple[ApiServer, Server]]:
    """Is `running` for one of several `workers`, and also yields its listener. `opened` is the first worker's socket."""
    if flags.v >= _V_REQUESTS:
        requests_log.setLevel(logging.DEBUG)
    version = get_version(next(iter(flags.service_cluster_ip_range), ""))
    address = flags.advertise_address or _find_address(flags.bind_address, version)
    guard = security_flags.from_flags(flags, env, address=format_host(address, flags.secure_port))
    options = build_options(flags, env, guard, kubelets)
    options.other_workers = other_workers
    if (family := options.ranges.families[0]) != name_family(address):
        raise StartError(
            f"--service-cluster-ip-range: the first range is {family}, but clients reach this apiserver at {address}: set"
            f" --advertise-address to an {family} address"
        )
    if simulated_pods is not None:
        options.simulated_pods, options.components = simulated_pods, component_statuses.SAME_PROCESS
    storage, streams_max = _create_storage(flags), flags.http2_max_streams_per_connection or HTTP2_STREAMS_MAX
    try:
        server = ApiServer(storage, env, options)
    except ConfigurationError as error:
        raise StartError(f"--encryption-provider-config={flags.encryption_provider_config}: {error}") from error
    try:
        with _join_client_cas(flags) as client_ca_file:
            listener = await serve(
                server.handle,
                host=flags.bind_address,
                port=flags.secure_port,
                tls=_find_certificate(flags, env, address, options.ranges),
                client_ca_file=client_ca_file,
                protocol=protocol_of(flags.tls_min_version, flags.tls_cipher_suites),
                opened=opened,
                http2_streams_max=0 if flags.disable_http2_serving else streams_max,
            )
    except TlsError as error:
        await storage.close()
        raise StartError(str(error)) from error
    if flags.endpoint_reconciler_type == "lease":
        options.advertise = (address, listener.port)
    try:
        await server.start()
        memory.tune()
        log.info("serving on %s:%d, address for clients: %s", flags.bind_address, listener.port, address)
        yield server, listener
    finally:
        await asyncio.shield(_shut_down(server, listener.close, storage, flags.shutdown_delay_duration))


async def _shut_down(
    server: ApiServer, close_listener: Callable[[float], Awaitable[None]], storage: Storage, delay_s: float
) -> None:
    server.health.is_stopping = True
    await asyncio.sleep(delay_s)
    await server.stop()
    await close_listener(_DRAIN_S)
    if server.auditor is not None:
        await server.auditor.close()
    await storage.close()


def build_options(
    flags: ApiServerFlags, env: Env, guard: Security, kubelets: Kubelets | None = None
) -> ApiServerOptions:
    """Creates the options of the server from its flags. `kubelets` replaces the --kubelet-… flags. Raises StartError."""
    kubelets = kubelets or kubelets_from_flags(flags)
    try:
        ranges = Ranges(parse_networks(flags.service_cluster_ip_range), flags.node_ports)
        admission = build_chain(
            partial(generate_suffix, env.rng),
            authorize=guard.authorizer.authorize,
            enable=flags.enable_admission_plugins,
            disable=flags.disable_admission_plugins,
            always=guard.plugins,
            monotonic=env.clock.monotonic,
            configurations=_read_plugin_configurations(flags.admission_control_config_file),
        )
        auditor = _create_auditor(flags, env)
    except (ValueError, UnknownPlugin) as error:
        raise StartError(str(error)) from error
    return ApiServerOptions(
        authenticator=guard.authenticator,
        metric_sources=(guard.authenticator.certificates.expirations,),
        authorizer=guard.authorizer,
        admission=admission,
        last_validators=create_quota(RESOURCE_QUOTA not in flags.disable_admission_plugins),
        disabled_plugins=flags.disable_admission_plugins,
        components=component_statuses.PORTS,
        routes=create_routes(guard, kubelets),
        extensions=create_metrics_api(kubelets),
        paths={**guard.paths, **({**Profiling().paths, "/debug/flags/v": set_verbosity} if flags.profiling else {})},
        hooks=list_hooks(guard),
        ranges=ranges,
        route_by_endpoint=flags.enable_aggregator_routing,
        front_proxy=guard.authenticator.front_proxy,
        proxy_client=(
            TlsFiles(flags.proxy_client_cert_file, flags.proxy_client_key_file)
            if flags.proxy_client_cert_file
            else None
        ),
        auditor=auditor,
        encryption=create_encryption(
            flags.encryption_provider_config, env, reload=flags.encryption_provider_config_automatic_reload
        ),
        tracing=_read_tracing(flags.tracing_config_file),
        betas=select_betas(flags.runtime_config),
        event_ttl_s=int(flags.event_ttl),
        compaction_interval_s=flags.etcd_compaction_interval,
        max_requests_inflight=flags.max_requests_inflight,
        max_mutating_requests_inflight=flags.max_mutating_requests_inflight,
        delete_collection_workers=flags.delete_collection_workers,
    )


def _read_plugin_configurations(path: str) -> dict[str, object]:
    """Reads the AdmissionConfiguration, and returns the configuration of each plugin. Raises ConfigurationError."""
    if not path:
        return {}
    file = Path(path)
    try:
        configuration = AdmissionConfiguration.parse(decode_yaml(read_content(file)))
        return {
            plugin.name: (
                plugin.configuration
                if plugin.configuration is not None
                else decode_yaml(read_content(file.parent / plugin.path))
            )
            for plugin in configuration.plugins
        }
    except ConfigurationError as error:
        raise ConfigurationError(f"--admission-control-config-file={path}: {error}") from error


def _read_tracing(path: str) -> "TracingConfiguration | None":
    """Reads the TracingConfiguration, if the flag names one. Raises ConfigurationError."""
    if not path:
        return None
    from k8sfromscratch.core.telemetry.tracing.configuration import TracingConfiguration

    try:
        return TracingConfiguration.parse(decode_yaml(read_content(Path(path))))
    except ConfigurationError as error:
        raise ConfigurationError(f"--tracing-config-file={path}: {error}") from error


def _create_auditor(flags: ApiServerFlags, env: Env) -> "MakeAuditor | None":
    """Returns a function that creates the audit log, or None without --audit-* flags. Raises ConfigurationError, Fatal."""
    if not (flags.audit_policy_file or flags.audit_log_path or flags.audit_webhook_config_file):
        return None
    from k8sfromscratch.components.apiserver.audit.auditor import auditor_from_flags

    return auditor_from_flags(flags, env)


def _create_storage(flags: ApiServerFlags) -> Storage:
    """Creates the client of etcd. Raises StartError."""
    secure = [url.startswith("https://") for url in flags.etcd_servers]
    if any(secure) and not all(secure):
        raise StartError("--etcd-servers: all URLs must be https, or none")
    if not all(secure):
        return RemoteStorage(flags.etcd_servers)
    files = TlsFiles(flags.etcd_certfile, flags.etcd_keyfile) if flags.etcd_certfile else None
    create_context = partial(reloading_client_context, ca_file=flags.etcd_cafile, files=files)
    try:
        return RemoteStorage(flags.etcd_servers, create_context(alpn=("h2",)), create_context())
    except TlsError as error:
        raise StartError(str(error)) from error


def _find_certificate(flags: ApiServerFlags, env: Env, address: str, ranges: Ranges) -> TlsFiles:
    """Returns the files of the flags --tls-…, or those in --cert-dir. Creates the latter if they are missing.

    Raises TlsError.
    """
    if flags.tls_cert_file:
        return TlsFiles(flags.tls_cert_file, flags.tls_private_key_file)
    spec = pki.Spec(
        address,
        dns_names=("localhost", "kubernetes", "kubernetes.default", "kubernetes.default.svc"),
        ip_addresses=tuple(dict.fromkeys((address, str(ranges.kubernetes_ip)))),
        usages=("server",),
    )
    return find_or_create_certificate(Path(flags.cert_dir), "apiserver", spec, env.clock.now())


@contextmanager
def _join_client_cas(flags: ApiServerFlags) -> Iterator[str]:
    """Yields the path of a file with all CAs for client certificates, or an empty string.

    TLS accepts certificates of any of them. `identity.client_certificates` then finds out which CA signed a certificate.
    """
    paths = [path for path in (flags.client_ca_file, flags.requestheader_client_ca_file) if path]
    if len(paths) < 2:
        yield "".join(paths)
        return
    with tempfile.NamedTemporaryFile("w", suffix=".pem") as bundle:
        try:
            bundle.write("\n".join(Path(path).read_text() for path in paths))
        except OSError as error:
            raise StartError(f"{error.filename}: {error.strerror}") from error
        bundle.flush()
        yield bundle.name


async def set_verbosity(request: Request, user: UserInfo) -> Response:
    """Serves PUT /debug/flags/v, which changes --v in this process."""
    if request.method != "PUT":
        raise NotAcceptable("unsupported http method")
    if not request.body.isdigit() or len(request.body) > 9:
        raise BadRequest("the body must be a number")
    requests_log.setLevel(logging.DEBUG if int(request.body) >= _V_REQUESTS else logging.NOTSET)
    return Response(200, b"successfully set klog.logging.verbosity to %s\n" % request.body, TEXT)


def _find_address(bind_address: str, version: int) -> str:
    """Returns the bind address, or the IPv4 or IPv6 address (`version`) of the interface with the default route.

    Raises StartError.
    """
    if bind_address not in ("0.0.0.0", "::", ""):
        return bind_address
    family = socket.AF_INET6 if version == 6 else socket.AF_INET
    with socket.socket(family, socket.SOCK_DGRAM) as probe:
        try:
            # To connect a UDP socket sends no packet, but the kernel chooses the route and the source address.
            probe.connect(("2001:db8::1" if family == socket.AF_INET6 else "192.0.2.1", 9))
            return str(probe.getsockname()[0])
        except OSError as error:
            raise StartError(
                "cannot find the address of this host without a default route: set --advertise-address"
            ) from error
