"""kube-controller-manager: runs all controllers of a cluster, as a process or embedded next to an apiserver.

Each controller has its own queue, workers and event source. All share one set of informers. If several processes run,
only the leader starts its controllers. The others serve /healthz and wait for the lease.
"""

import logging
from collections.abc import Callable
from decimal import Decimal
from ipaddress import ip_network
from pathlib import Path
from typing import TYPE_CHECKING

from prometheus_client import CollectorRegistry

from k8sfromscratch.client import (
    Client,
    EventRecorder,
    Informer,
    Informers,
    KubeconfigError,
    LeaderElector,
    client_from_kubeconfig,
    load_kubeconfig,
)
from k8sfromscratch.client.component_metrics import measure_requests, register_component
from k8sfromscratch.client.delegated_access import DelegatedAccess, path_guard
from k8sfromscratch.client.kubeconfig import Connect, transport_for
from k8sfromscratch.client.request_slots import RequestSlots
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.secure_port import secure_port
from k8sfromscratch.component_base.supervision import Supervisor
from k8sfromscratch.component_base.telemetry.health import Check
from k8sfromscratch.component_base.tls.contexts import TlsError
from k8sfromscratch.component_base.tls.pki import PkiError
from k8sfromscratch.components.controller_manager.controller import Context
from k8sfromscratch.components.controller_manager.decisions.autoscaling.types import Settings as AutoscalingSettings
from k8sfromscratch.components.controller_manager.decisions.nodes.node_ipam import Pool
from k8sfromscratch.components.controller_manager.decisions.nodes.node_lifecycle import Monitoring
from k8sfromscratch.components.controller_manager.identities import OWN, AccountTransport, account_of
from k8sfromscratch.components.controller_manager.metrics import WorkQueueMetrics
from k8sfromscratch.components.controller_manager.object_metrics import ObjectMetrics
from k8sfromscratch.components.controller_manager.options import Options, SlaSettings
from k8sfromscratch.components.controller_manager.runner import Runner
from k8sfromscratch.components.controller_manager.signer import Signer
from k8sfromscratch.components.controller_manager.table import CONTROLLERS, UnknownController, enabled_controllers
from k8sfromscratch.core.sla.terms import Prices

if TYPE_CHECKING:
    from k8sfromscratch.components.controller_manager.config import ControllerManagerFlags

log = logging.getLogger(__name__)

USER_AGENT = "kube-controller-manager"
WORKERS_DEFAULT = 5


ClientOf = Callable[[str], Client]
"""Name of a service account → the client of the controllers that use it."""


async def run_controllers(
    client: Client,
    env: Env,
    options: Options,
    *,
    registry: CollectorRegistry | None = None,
    client_of: ClientOf | None = None,
    checks: dict[str, Check] | None = None,
) -> None:
    """Runs all controllers that `options` enable, until canceled. Raises UnknownController.

    `client` fills the shared caches. The controllers use it, too, if `client_of` is None. `checks` receives a health
    check for each controller.
    """
    informers, shared = Informers(client, env, allows_missing_kinds=True, is_compact=True), dict[str, Informer]()
    registry = registry if registry is not None else CollectorRegistry()
    metrics = WorkQueueMetrics(registry)
    ObjectMetrics(registry, informers, shared)
    runners = []
    for name in enabled_controllers(options):
        account = account_of(name)
        own = client_of(account) if client_of is not None and account != OWN else client
        controller = CONTROLLERS[name](Context(own, own.for_metadata(), env, informers, options, registry, shared))
        recorder = EventRecorder(own, controller.event_source or name, env)
        runners.append(
            Runner(controller, own, env, recorder, metrics, workers=options.workers.get(name, WORKERS_DEFAULT))
        )
    if checks is not None:
        checks.update({runner.controller.name: runner.find_stall for runner in runners})
    async with Supervisor(env, USER_AGENT) as tasks:
        tasks.start("informers", informers.run)
        for runner in runners:
            tasks.start(runner.controller.name, runner.run)
        await tasks.wait()


async def run(flags: "ControllerManagerFlags", env: Env, connect: Connect = transport_for) -> None:
    """Runs the process: serves health and metrics at once, and starts the controllers when it gets the lease.

    `connect` creates the connections to the apiserver.

    Raises StartError or LostLease.
    """
    registry, checks = CollectorRegistry(), dict[str, Check]()
    register_component(registry)
    connect = measure_requests(registry, connect)
    try:
        options = read_options(flags)
        enabled_controllers(options)
        client = client_from_kubeconfig(flags.kubeconfig, user_agent=USER_AGENT, connect=connect)
        without_credentials = connect(load_kubeconfig(flags.kubeconfig).without_credentials())
    except (UnknownController, KubeconfigError, TlsError, ValueError) as error:
        raise StartError(str(error)) from error

    async def lead(client: Client, fenced: Callable[[Client], Client] = lambda client: client) -> None:
        def client_of(account: str) -> Client:
            return fenced(
                Client(
                    AccountTransport(without_credentials, client, account, env.clock),
                    user_agent=f"{USER_AGENT}/{account}",
                    slots=RequestSlots(),
                )
            )

        await run_controllers(
            client,
            env,
            options,
            registry=registry,
            client_of=client_of if flags.use_service_account_credentials else None,
            checks=checks,
        )

    try:
        async with secure_port(
            "kube-controller-manager", flags, env, registry, path_guard(DelegatedAccess(client, env)), checks
        ):
            if not flags.leader_elect:
                await lead(client)
                return
            elector = LeaderElector.from_flags(client, env, flags)
            await elector.run(lambda client: lead(client, elector.fenced))
    finally:
        await client.close()
        await without_credentials.close()


def read_options(flags: "ControllerManagerFlags") -> Options:
    """Converts the flags to options. Raises ValueError or StartError."""
    return Options(
        controllers=flags.controllers,
        workers={
            "deployment-controller": flags.concurrent_deployment_syncs,
            "replicaset-controller": flags.concurrent_replicaset_syncs,
            "replicationcontroller-controller": flags.concurrent_rc_syncs,
            "statefulset-controller": flags.concurrent_statefulset_syncs,
            "daemonset-controller": flags.concurrent_daemonset_syncs,
            "job-controller": flags.concurrent_job_syncs,
            "cronjob-controller": flags.concurrent_cron_job_syncs,
            "endpoints-controller": flags.concurrent_endpoint_syncs,
            "endpointslice-controller": flags.concurrent_service_endpoint_syncs,
            "endpointslice-mirroring-controller": flags.mirroring_concurrent_service_endpoint_syncs,
            "namespace-controller": flags.concurrent_namespace_syncs,
            "garbage-collector-controller": flags.concurrent_gc_syncs,
            "serviceaccount-controller": flags.concurrent_serviceaccount_token_syncs,
            "serviceaccount-token-controller": flags.concurrent_serviceaccount_token_syncs,
            "ttl-after-finished-controller": flags.concurrent_ttl_after_finished_syncs,
            "service-sla-controller": flags.concurrent_service_sla_syncs,
            "horizontal-pod-autoscaler-controller": flags.concurrent_horizontal_pod_autoscaler_syncs,
        },
        monitoring=Monitoring(
            monitor_period_s=flags.node_monitor_period,
            grace_period_s=flags.node_monitor_grace_period,
            startup_grace_period_s=flags.node_startup_grace_period,
            eviction_rate=flags.node_eviction_rate,
            secondary_eviction_rate=flags.secondary_node_eviction_rate,
            unhealthy_zone_threshold=flags.unhealthy_zone_threshold,
            large_cluster_size_threshold=flags.large_cluster_size_threshold,
        ),
        autoscaling=AutoscalingSettings(
            sync_period_s=flags.horizontal_pod_autoscaler_sync_period,
            downscale_stabilization_s=flags.horizontal_pod_autoscaler_downscale_stabilization,
            tolerance=flags.horizontal_pod_autoscaler_tolerance,
            cpu_initialization_period_s=flags.horizontal_pod_autoscaler_cpu_initialization_period,
            initial_readiness_delay_s=flags.horizontal_pod_autoscaler_initial_readiness_delay,
        ),
        service_sla=SlaSettings(
            Prices(
                cpu=Decimal(str(flags.service_sla_cpu_hour_price)),
                memory_gb=Decimal(str(flags.service_sla_memory_gb_hour_price)),
            )
        ),
        pools=_read_pools(flags),
        service_ranges=[ip_network(cidr) for cidr in flags.service_cluster_ip_range],
        root_ca=_read_root_ca(flags.root_ca_file) if flags.root_ca_file else "",
        signer=_read_signer(flags),
        is_forced_detach_enabled=not flags.disable_force_detach_on_timeout,
        terminated_pod_threshold=flags.terminated_pod_gc_threshold,
    )


def _read_pools(flags: "ControllerManagerFlags") -> list[Pool]:
    if not flags.allocate_node_cidrs:
        return []
    if not flags.cluster_cidr:
        raise ValueError("--allocate-node-cidrs needs --cluster-cidr")
    networks = [ip_network(cidr) for cidr in flags.cluster_cidr]
    if len(networks) > 2 or len({network.version for network in networks}) < len(networks):
        raise ValueError("--cluster-cidr takes one range, or one of each family")
    if len(networks) == 2 and flags.node_cidr_mask_size:
        raise ValueError(
            "--node-cidr-mask-size is for one family; with two there are --node-cidr-mask-size-ipv4 and"
            " --node-cidr-mask-size-ipv6"
        )
    by_family = {4: flags.node_cidr_mask_size_ipv4, 6: flags.node_cidr_mask_size_ipv6}
    return [Pool(network, flags.node_cidr_mask_size or by_family[network.version]) for network in networks]


def _read_signer(flags: "ControllerManagerFlags") -> Signer | None:
    """Returns the signer. Reads its files now, so that a wrong file is reported at the start. Raises StartError."""
    if not flags.cluster_signing_cert_file:
        return None
    signer = Signer(flags.cluster_signing_cert_file, flags.cluster_signing_key_file, flags.cluster_signing_duration)
    try:
        signer.authority()
    except PkiError as error:
        raise StartError(f"--cluster-signing-cert-file: {error}") from error
    return signer


def _read_root_ca(path: str) -> str:
    try:
        return Path(path).read_text()
    except OSError as error:
        raise StartError(f"--root-ca-file {path}: {error.strerror}") from error
