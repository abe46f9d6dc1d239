"""Creates an apiserver that is part of another process, without flags: callers use `ApiServer.handle` through a
DirectTransport, or serve it with `component_base.http.server`.

    embedded(storage, env, signing_key=…)

`app` creates its options with the same functions. This module imports neither the flags nor the client of etcd, so that
a cluster in one process starts faster.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import cache, partial
from ipaddress import IPv4Network
from pathlib import Path
from typing import TYPE_CHECKING

from cryptography import x509

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Handler
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.admission.decisions.chain import build_chain
from k8sfromscratch.components.apiserver.admission.phases import AsyncValidator
from k8sfromscratch.components.apiserver.admission.quota import ResourceQuota
from k8sfromscratch.components.apiserver.bootstrap import hooks as bootstrap
from k8sfromscratch.components.apiserver.identity import security
from k8sfromscratch.components.apiserver.identity.security import Security
from k8sfromscratch.components.apiserver.nodes.kubelet import NO_KUBELETS, Kubelets
from k8sfromscratch.components.apiserver.requests.call import Route, Verb
from k8sfromscratch.components.apiserver.requests.names import generate_suffix
from k8sfromscratch.components.apiserver.server import ApiServer, ApiServerOptions, Hook
from k8sfromscratch.components.apiserver.services.allocation import Ranges
from k8sfromscratch.components.apiserver.verbs.component_statuses import FindProblem
from k8sfromscratch.components.apiserver.verbs.connect_routes import build_connect_routes
from k8sfromscratch.core.identity.access import UserInfo
from k8sfromscratch.core.network.families import format_host
from k8sfromscratch.core.telemetry.metrics.objects import GROUP, VERSIONS
from k8sfromscratch.storage.interface import Storage

if TYPE_CHECKING:
    from k8sfromscratch.components.apiserver.audit.auditor import MakeAuditor
    from k8sfromscratch.components.apiserver.encryption.service import EncryptionService
    from k8sfromscratch.components.apiserver.nodes.node_usage import NodeUsage
    from k8sfromscratch.components.apiserver.verbs.connect import Streaming


def embedded(
    storage: Storage,
    env: Env,
    *,
    signing_key: pki.PrivateKey,
    tokens: Mapping[str, UserInfo] | None = None,
    address: str = "127.0.0.1",
    port: int = 6443,
    ranges: Ranges = Ranges(),
    modes: tuple[str, ...] = ("Node", "RBAC"),
    kubelets: Kubelets = NO_KUBELETS,
    client_cas: Sequence[x509.Certificate] = (),
    encryption_provider_config: str = "",
    authentication_config: str = "",
    auditor: "MakeAuditor | None" = None,
    simulated_pods: IPv4Network | None = None,
    extensions: Mapping[str, Handler] | None = None,
    advertises: bool = True,
    admission_plugins: Sequence[str] = (),
    components: Mapping[str, FindProblem] | None = None,
) -> ApiServer:
    """Creates an apiserver for the current process. The caller must start it. Raises StartError.

    `signing_key` signs service account tokens. `tokens` contains the user of each static bearer token. `address` and
    `port` are those for clients. Certificates of `client_cas` identify users. `extensions` answer APIs by their name. By
    default, this is the metrics API with the usage that `kubelets` report. Without `advertises`, the apiserver leaves
    the Service `kubernetes` as it is. `admission_plugins` run in addition to the default ones. `ApiServerOptions`
    describes `components`.
    """
    guard = security.embedded(
        env,
        signing_key,
        tokens=tokens or {},
        address=format_host(address, port),
        modes=modes,
        client_cas=client_cas,
        authentication_config=authentication_config,
    )
    options = ApiServerOptions(
        authenticator=guard.authenticator,
        metric_sources=(guard.authenticator.certificates.expirations,),
        authorizer=guard.authorizer,
        admission=build_chain(
            partial(generate_suffix, env.rng),
            authorize=guard.authorizer.authorize,
            enable=admission_plugins,
            always=guard.plugins,
        ),
        last_validators=create_quota(True),
        routes=create_routes(guard, kubelets),
        paths=guard.paths,
        hooks=list_hooks(guard),
        ranges=ranges,
        advertise=(address, port) if advertises else None,
        simulated_pods=simulated_pods,
        extensions=create_metrics_api(kubelets) if extensions is None else lambda server: extensions,
        auditor=auditor,
        components=components or {},
        encryption=create_encryption(encryption_provider_config, env),
    )
    return ApiServer(storage, env, options)


def create_encryption(path: str, env: Env, *, reload: bool = False) -> "Callable[[Storage], EncryptionService] | None":
    """Returns a function that creates encryption at rest from the file `path`, or None if `path` is empty."""
    if not path:
        return None
    # Imported only if it is used, so that clusters without encryption start faster.
    from k8sfromscratch.components.apiserver.encryption.service import EncryptionService

    return partial(EncryptionService, path=Path(path), env=env, reload=reload)


def create_routes(guard: Security, kubelets: Kubelets) -> Callable[[ApiServer], Mapping[Route, Verb]]:
    def routes(server: ApiServer) -> Mapping[Route, Verb]:
        def create_streaming() -> "Streaming":
            from k8sfromscratch.components.apiserver.nodes.proxy import Proxy
            from k8sfromscratch.components.apiserver.verbs.connect import Streaming

            proxy = Proxy(kubelets, server.env.rng, server.options.simulated_pods)
            return Streaming(kubelets, server.feed, server.admission, server.access.authorize_create, proxy)

        return {**guard.routes(server), **build_connect_routes(create_streaming)}

    return routes


def create_metrics_api(kubelets: Kubelets) -> Callable[[ApiServer], Mapping[str, Handler]]:
    """Returns a function that creates the API metrics.k8s.io. It reads the usage from the kubelets."""

    def extensions(server: ApiServer) -> Mapping[str, Handler]:
        if kubelets is NO_KUBELETS or kubelets.through is not None:
            return {}  # simulated kubelets have no counters
        from k8sfromscratch.components.apiserver.nodes.metrics_api import MetricsApi

        @cache
        def usage() -> "NodeUsage":
            from k8sfromscratch.components.apiserver.nodes.node_usage import NodeUsage

            return NodeUsage(kubelets, server.view, server.env, partial(server.tasks.start, "usage of nodes"))

        handler = MetricsApi(server.loopback, lambda: usage().read()).handle
        return {f"{version}.{GROUP}": handler for version in VERSIONS}

    return extensions


def list_hooks(guard: Security) -> Sequence[tuple[str, Hook]]:
    """Returns the post-start hooks in their order. Namespaces come first, because later hooks create objects in them."""
    roles = () if guard.authorizer.rbac is None else (bootstrap.ROLES_HOOK,)
    return (*bootstrap.HOOKS, *roles, *guard.hooks)


def create_quota(on: bool) -> Callable[[ApiServer], Sequence[AsyncValidator]]:
    return lambda server: (ResourceQuota(server.catalog, server.store, server.feed, server.env.clock),) if on else ()
