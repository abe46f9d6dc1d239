"""Connects the parts of the kubelet and runs them until it is canceled."""

import asyncio
import logging
from contextlib import suppress
from functools import partial

from prometheus_client import CollectorRegistry

from k8sfromscratch.api.pods.static_pods import correct_source
from k8sfromscratch.api.registry import CSI_DRIVERS, PODS, RUNTIME_CLASSES, SERVICES
from k8sfromscratch.client import Client, EventRecorder, Informers
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.http.server import Server, serve
from k8sfromscratch.component_base.supervision import run_supervised
from k8sfromscratch.component_base.telemetry.traced_handler import TracedHandler
from k8sfromscratch.component_base.telemetry.tracing import Tracer
from k8sfromscratch.components.kubelet.decisions.admission import NodePolicy
from k8sfromscratch.components.kubelet.devices.manager import DeviceManager
from k8sfromscratch.components.kubelet.dra.claims import DraClaims
from k8sfromscratch.components.kubelet.dra.drivers import DraDrivers
from k8sfromscratch.components.kubelet.images.credential_plugins import CredentialPlugins
from k8sfromscratch.components.kubelet.images.credentials import ImageCredentials
from k8sfromscratch.components.kubelet.images.image_service import ImageService
from k8sfromscratch.components.kubelet.images.pull import Images
from k8sfromscratch.components.kubelet.images.records import ImageRecords
from k8sfromscratch.components.kubelet.measurements import Measurements
from k8sfromscratch.components.kubelet.node import machine
from k8sfromscratch.components.kubelet.node.admission import Admission
from k8sfromscratch.components.kubelet.node.certificates import (
    Rotation,
)
from k8sfromscratch.components.kubelet.node.node_pods import NodePods
from k8sfromscratch.components.kubelet.node.pod_groups import PodGroups
from k8sfromscratch.components.kubelet.node.registration import NodeReporter
from k8sfromscratch.components.kubelet.node_resources.cpuset_updates import CpusetUpdates
from k8sfromscratch.components.kubelet.node_resources.managers import NodeResources
from k8sfromscratch.components.kubelet.node_resources.pod_resources import PodResources
from k8sfromscratch.components.kubelet.node_resources.settings import (
    make_alignment,
    make_cpu_manager,
    make_memory_manager,
)
from k8sfromscratch.components.kubelet.options import KubeletOptions
from k8sfromscratch.components.kubelet.pods.context import Context
from k8sfromscratch.components.kubelet.pods.manifests import Manifests
from k8sfromscratch.components.kubelet.pods.node_workers import Pods
from k8sfromscratch.components.kubelet.pressure.eviction import Evictions
from k8sfromscratch.components.kubelet.pressure.image_collector import ImageCollector
from k8sfromscratch.components.kubelet.pressure.metrics import PressureMetrics
from k8sfromscratch.components.kubelet.probes.handlers import Handlers
from k8sfromscratch.components.kubelet.server.authentication import AccessControl
from k8sfromscratch.components.kubelet.server.http_api import KubeletApi
from k8sfromscratch.components.kubelet.server.log_rotation import rotate_logs
from k8sfromscratch.components.kubelet.server.metrics import register_state
from k8sfromscratch.components.kubelet.server.stats import Stats
from k8sfromscratch.components.kubelet.shutdown import Shutdown
from k8sfromscratch.components.kubelet.sources.objects import Sources
from k8sfromscratch.components.kubelet.volumes.csi_volumes import CsiVolumes
from k8sfromscratch.components.kubelet.volumes.expansion import NodeExpansion
from k8sfromscratch.components.kubelet.volumes.image_volumes import ImageVolumes
from k8sfromscratch.components.kubelet.volumes.local_volumes import LocalVolumes
from k8sfromscratch.components.kubelet.volumes.nfs_volumes import NfsVolumes
from k8sfromscratch.components.kubelet.volumes.persistent_volumes import PersistentVolumes
from k8sfromscratch.components.kubelet.volumes.plugin_registration import PluginRegistration
from k8sfromscratch.components.kubelet.volumes.pod_volumes import Volumes
from k8sfromscratch.components.kubelet.volumes.shared_storage import SharedStorage
from k8sfromscratch.components.kubelet.volumes.shared_volumes import SharedVolumes
from k8sfromscratch.components.kubelet.volumes.volume_stats import VolumeStats
from k8sfromscratch.core.containers.container_config import NodeFacts
from k8sfromscratch.core.containers.resources import cpu_shares
from k8sfromscratch.linux.cgroups import GroupLimits
from k8sfromscratch.node_interfaces.cri.interface import Runtime, RuntimeFailure, RuntimeVersion
from k8sfromscratch.node_interfaces.dra.messages import PLUGIN_KIND
from k8sfromscratch.volume_store.shared import LINK

log = logging.getLogger(__name__)

RUNTIME_RETRY_S = 1.0


async def run_kubelet(
    client: Client, env: Env, runtime: Runtime, options: KubeletOptions, registry: CollectorRegistry | None = None
) -> None:
    """Runs the kubelet until canceled. Containers keep running, and the next kubelet continues to manage them.

    `registry` contains the metrics of the process, if there are any. The kubelet adds its own and serves both.
    """
    version = await _wait_for_runtime(runtime)
    await _Kubelet(client, env, runtime, version.name, options, registry or CollectorRegistry()).run()


class _Kubelet:
    """All parts of a kubelet. `run` starts them."""

    def __init__(
        self,
        client: Client,
        env: Env,
        runtime: Runtime,
        runtime_name: str,
        options: KubeletOptions,
        registry: CollectorRegistry,
    ) -> None:
        self._registry, self._measurements = registry, Measurements(registry)
        runtime.on_call = self._measurements.observe_call
        # These raise StartError, so they come before parts that must be closed.
        limits = _limit_pods(options)
        self._resources = _make_resources(options, self._measurements)
        self._tracer = Tracer("kubelet", env, options.tracing)
        name = options.node.name
        self._client, self._env, self._runtime, self._options = client, env, runtime, options
        self._node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "uid": name}}
        """Object of the events about the node."""
        self._informers = Informers(client, env)
        self._events = EventRecorder(client, "kubelet", env, host=name)
        self._reporter = NodeReporter(client, env, runtime, options.node, options.root, register=options.register)
        self._reporter.on_event = partial(self._events.event, self._node)
        self._handlers = Handlers(runtime)
        self._sources = Sources(client, env)
        self._node_pods = NodePods(
            self._informers.get(PODS, field_selector=f"spec.nodeName={name}", transform=correct_source)
        )
        self._groups = PodGroups(
            self._node_pods,
            limits,
            self._events,
            self._node,
            self._measurements,
            uses_systemd=options.uses_systemd,
        )
        self._csi_volumes = self._make_csi_volumes()
        self._dra_drivers = DraDrivers(client, lambda: self._reporter.node)
        self._claims = DraClaims(client, self._dra_drivers, options.root, self._find_pods)
        self._plugins = PluginRegistration(
            options.root / "plugins_registry",
            {"CSIPlugin": self._csi_volumes.drivers, PLUGIN_KIND: self._dra_drivers},
        )
        self._resources.devices.on_change = self._reporter.set_devices
        self._pod_resources = PodResources(
            options.root / "pod-resources", self._node_pods.list, self._resources, self._claims.find_of_container
        )
        cpus = self._resources.cpus
        self._cpuset_updates = CpusetUpdates(cpus, runtime, options.managers.reconcile_s) if cpus else None
        self._local_volumes = self._make_local_volumes()
        self._shared_storage, shared_volumes = self._make_shared_volumes()
        self._persistent_volumes = PersistentVolumes(
            client,
            options.root,
            lambda: self._reporter.node,
            self._csi_volumes,
            NfsVolumes(options.root),
            self._measurements,
            self._local_volumes,
            shared_volumes,
        )
        self._volume_stats = VolumeStats(self._persistent_volumes, env)
        self._context = self._make_context(runtime_name)
        manifests = None if options.manifests is None else Manifests(options.manifests, name)
        self._pods = Pods(self._context, self._node_pods, manifests)
        self._image_service = ImageService(options.image_endpoint) if options.image_endpoint else None
        self._collector = self._make_image_collector()
        self._evictions = self._make_evictions()
        self._shutdown = Shutdown(options.shutdown, self._pods, self._reporter)
        self._rotations = [Rotation(client, env, wanted) for wanted in options.rotated]

    def _make_csi_volumes(self) -> CsiVolumes:
        return CsiVolumes(
            self._client,
            self._options.root,
            self._options.node.name,
            lambda: self._reporter.node,
            self._informers.get(CSI_DRIVERS),
            self._sources,
            self._events,
            self._env,
        )

    def _make_local_volumes(self) -> LocalVolumes | None:
        options = self._options
        if options.local_volumes is None:
            return None
        expansion = NodeExpansion(self._client, self._events, self._env)
        thresholds = options.eviction.thresholds
        return LocalVolumes(
            options.local_volumes, thresholds, expansion, self._events, self._env, makes_images=options.sized_volumes
        )

    def _make_shared_volumes(self) -> tuple[SharedStorage | None, SharedVolumes | None]:
        options = self._options
        if options.local_volumes is None:
            return None, None
        link = options.local_volumes.with_name(LINK)
        storage = SharedStorage(link, self._client, lambda: self._reporter.node, self._events)
        expansion = NodeExpansion(self._client, self._events, self._env)
        return storage, SharedVolumes(options.root, storage, self._csi_volumes.attachments, expansion)

    def _make_image_collector(self) -> ImageCollector | None:
        """Returns None if the kubelet deletes no images."""
        if self._image_service is None:
            return None
        limits = self._options.image_limits
        return ImageCollector(
            self._image_service, self._runtime, self._pods, self._events, self._env, self._node, limits
        )

    def _make_evictions(self) -> Evictions:
        options = self._options
        return Evictions(
            options.eviction,
            self._pods,
            self._collector,
            self._reporter,
            self._runtime,
            self._events,
            self._env,
            self._node,
            options.root,
            options.log_root,
        )

    def _make_context(self, runtime_name: str) -> Context:
        options = self._options
        plugins = CredentialPlugins(options.credential_providers, options.credential_directory, self._env)
        credentials = ImageCredentials(self._sources, self._events, options.root, plugins)
        images = Images(
            self._runtime, self._events, self._env, credentials, ImageRecords(options.root), self._measurements
        )
        capacity = machine.read_capacity(options.root)
        policy = NodePolicy(options.allowed_sysctls, machine.has_app_armor())
        return Context(
            client=self._client,
            env=self._env,
            runtime=self._runtime,
            runtime_name=runtime_name,
            events=self._events,
            facts=NodeFacts(
                name=options.node.host_name,
                dns=options.dns,
                log_root=str(options.log_root),
                seccomp_directory=str(options.root / "seccomp"),
                memory_bytes=capacity.memory_bytes,
                seccomp_default="RuntimeDefault" if options.seccomp_default else "Unconfined",
                pod_pids_max=options.pod_pids_max,
                huge_page_sizes=tuple(size for size, total in capacity.huge_pages.items() if total),
            ),
            resolv_conf=options.resolv_conf,
            pods_root=options.root / "pods",
            log_links=options.log_links,
            host_ips=options.node.ips,
            reporter=self._reporter,
            admission=Admission(self._node_pods, self._reporter, policy, self._events, self._resources),
            resources=self._resources,
            claims=self._claims,
            groups=self._groups,
            services=self._informers.get(SERVICES),
            runtime_classes=self._informers.get(RUNTIME_CLASSES),
            sources=self._sources,
            volumes=Volumes(options.root, self._sources, self._persistent_volumes, self._measurements),
            images=images,
            image_volumes=ImageVolumes(options.root / "pods", self._runtime, images),
            handlers=self._handlers,
            measurements=self._measurements,
            tracer=self._tracer,
        )

    async def run(self) -> None:
        working = asyncio.create_task(self._work())
        try:
            await asyncio.shield(working)
        except asyncio.CancelledError:
            await asyncio.create_task(self._shutdown.run())
            working.cancel()
            with suppress(asyncio.CancelledError):
                await working
            raise

    async def _work(self) -> None:
        self._events.event(self._node, "Normal", "Starting", "Starting kubelet.")
        self._resources.devices.load()
        self._claims.load()
        self._evictions.observe()  # before the first report of the node's conditions
        server = await self._serve()
        if server is not None:
            self._reporter.serve_on(server.port)
        try:
            async with asyncio.TaskGroup() as tasks:
                # These own sockets or tasks of pods and plugins, so that only a new process can start them again.
                for owner in (
                    self._informers,
                    self._dra_drivers,
                    self._resources.devices,
                    self._pod_resources,
                    self._csi_volumes,
                    self._pods,
                ):
                    tasks.create_task(owner.run())
                loops = (
                    self._events,
                    self._reporter,
                    self._claims,
                    self._plugins,
                    self._volume_stats,
                    self._shared_storage,
                    self._groups,
                    self._evictions,
                    self._collector,
                    self._cpuset_updates,
                    self._tracer.exporter,
                    *self._rotations,
                )
                local = self._local_volumes
                await run_supervised(
                    self._env,
                    "kubelet",
                    self._rotate_logs,
                    *(each.run for each in loops if each is not None),
                    *((local.keep_growing, local.keep_tidy) if local else ()),
                )
        finally:
            await self._dra_drivers.close()
            if self._image_service is not None:
                await self._image_service.close()
            if server is not None:
                await server.close(grace_s=0.5)

    def _find_pods(self) -> set[str] | None:
        """Returns the uids of the pods of this node, or None if the API has not been read yet."""
        if not self._node_pods.bound.synced:
            return None
        return {pod["metadata"]["uid"] for pod in self._node_pods.list()}

    async def _rotate_logs(self) -> None:
        await rotate_logs(
            self._pods,
            self._context.volumes,
            self._runtime,
            self._env,
            size_max_bytes=self._options.log_size_max_bytes,
            files_max=self._options.log_files_max,
        )

    async def _serve(self) -> Server | None:
        options = self._options
        if options.tls is None:
            return None
        register_state(self._registry, options.node.name, self._pods, self._context.volumes, self._rotations)
        self._registry.register(self._volume_stats)
        self._registry.register(PressureMetrics(self._evictions, self._collector))
        stats = Stats(
            self._pods,
            self._runtime,
            self._env,
            options.node.name,
            options.root,
            options.log_root,
            self._volume_stats,
            self._image_service,
        )
        gate = AccessControl(self._client, self._env, options.node.name, webhook=options.webhook, tokens=options.tokens)
        api = KubeletApi(
            self._pods, self._runtime, stats, gate, self._env, self._registry, options.configuration, options.node_logs
        )
        handle = TracedHandler(self._tracer, api.handle).handle
        return await serve(
            handle,
            host=options.address,
            port=options.node.port,
            tls=options.tls,
            client_ca_file=options.client_ca_file,
        )


def _make_resources(options: KubeletOptions, measurements: Measurements) -> NodeResources:
    """Creates the managers of devices, processors and memory. Raises StartError."""
    settings, root = options.managers, options.root
    cpus = make_cpu_manager(settings, options.node.reserved.get("cpu", 0), root, measurements)
    kept_bytes = options.node.find_kept_memory(machine.read_capacity(root).memory_bytes)
    memory = make_memory_manager(settings, kept_bytes, root, measurements)
    devices = DeviceManager(root / "device-plugins", machine.read_identity().boot_id, measurements)
    return NodeResources(devices, measurements, cpus, memory, make_alignment(settings))


def _limit_pods(options: KubeletOptions) -> GroupLimits:
    """Returns the limits of all pods together: the capacity of the machine without what is reserved.

    Raises StartError if more memory is reserved than the machine has.
    """
    found, reserved = machine.read_capacity(options.root), options.node.reserved
    if reserved.get("memory", 0) >= found.memory_bytes:
        raise StartError(
            f"--kube-reserved and --system-reserved contain {reserved['memory']} bytes of memory, but the machine has only"
            f" {found.memory_bytes}"
        )
    return GroupLimits(
        cpu_shares(found.cpus * 1000 - reserved.get("cpu", 0)),
        pids_max=found.pids_max - reserved["pid"] if reserved.get("pid") else 0,
        memory_bytes=found.memory_bytes - reserved.get("memory", 0),
    )


async def _wait_for_runtime(runtime: Runtime) -> RuntimeVersion:
    """Returns the version of the runtime, which may start after the kubelet."""
    while True:
        try:
            return await runtime.version()
        except RuntimeFailure as error:
            log.warning("waiting for the container runtime: %s", error)
            await asyncio.sleep(RUNTIME_RETRY_S)
