"""Executes the actions of a pod's plan: creates, starts, stops and removes its sandbox and containers.

Each method executes one action, emits events, and raises `StepFailed` after a failure. `decisions.plan` decides about
the actions and their order, and `core.containers.container_config` builds the configurations.
"""

import logging
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Literal

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object, key_of
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.pods.static_pods import is_static_pod
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.cancellation import run_to_end
from k8sfromscratch.components.kubelet.decisions.resize import describe_resize
from k8sfromscratch.components.kubelet.devices.cdi import resolve_cdi
from k8sfromscratch.components.kubelet.devices.plugin_client import PluginFailed
from k8sfromscratch.components.kubelet.dra.drivers import ClaimFailed
from k8sfromscratch.components.kubelet.images.pull import FoundImage, ImageProblem
from k8sfromscratch.components.kubelet.log_files import make_log_directory
from k8sfromscratch.components.kubelet.node import machine
from k8sfromscratch.components.kubelet.pods.context import Context
from k8sfromscratch.components.kubelet.pods.decisions.actions import ResizeContainer, StartContainer, StopContainer
from k8sfromscratch.components.kubelet.pods.decisions.plan import GRACE_MIN_S
from k8sfromscratch.components.kubelet.pods.env_files import read_env_files
from k8sfromscratch.components.kubelet.pods.user_ids import reserve_user_ids
from k8sfromscratch.components.kubelet.probes.decisions.probes import UnsupportedProbe, read_probes
from k8sfromscratch.components.kubelet.probes.handlers import HandlerResult, Target
from k8sfromscratch.components.kubelet.volumes.mount_failure import NODE_FULL, MountFailure
from k8sfromscratch.core.containers import environment
from k8sfromscratch.core.containers.cgroup_tree import is_slice
from k8sfromscratch.core.containers.container_config import (
    build_container_config,
    build_sandbox_config,
    place_resources,
)
from k8sfromscratch.core.containers.device_allocations import DevicesUnavailable
from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.core.containers.names import ClusterDns, build_hosts_file, describe_omitted_dns
from k8sfromscratch.core.containers.resources import container_resources, pod_limits
from k8sfromscratch.core.containers.runtime_config import ContainerConfig, SandboxConfig
from k8sfromscratch.core.containers.runtime_features import (
    HandlerFeatures,
    make_recursive,
    require_user_namespaces,
    wants_recursive_read_only,
)
from k8sfromscratch.core.containers.runtime_state import ContainerState, Ending, PodRuntime, Sandbox, Waiting
from k8sfromscratch.linux import cgroups
from k8sfromscratch.node_interfaces.cri.interface import RuntimeFailure

log = logging.getLogger(__name__)


STEP_RETRY_S = 5.0
"""Delay before a failed action is tried again, if it is not a step of the plan."""

HOOKS = ("exec", "httpGet", "tcpSocket", "sleep")
POST_START_TIMEOUT_S = 600.0
"""Timeout of a postStart hook. The API defines none, but a hook that hangs must not block the pod."""


class StepFailed(Exception):
    """An action failed.

    `waiting` is the state of the container until the next attempt. `retry_after_s` is set if the next attempt does not
    use the normal delay. `ending` is set if the pod must end, because no attempt can succeed on this node.
    """

    def __init__(
        self,
        message: str,
        waiting: Waiting | None = None,
        retry_after_s: float | None = None,
        ending: Ending | None = None,
    ) -> None:
        super().__init__(message)
        self.waiting = waiting
        self.retry_after_s = retry_after_s
        self.ending = ending


class PodActions:
    """Executes the planned actions for pods: sandboxes, containers, hooks and volumes."""

    def __init__(self, context: Context) -> None:
        self._context = context

    # Sandboxes and volumes

    async def set_up_volumes(self, pod: Object, age_max_s: float, *, is_refresh: bool = False) -> None:
        context = self._context
        try:
            await context.volumes.set_up(
                context.image_volumes.as_host_paths(spec.with_used_volumes(pod)),
                context.reporter.allocatable,
                context.host_ips,
                age_max_s,
                is_refresh=is_refresh,
            )
        except MountFailure as failure:
            context.events.event(pod, "Warning", failure.reason, str(failure))
            ending = None
            if failure.reason == NODE_FULL:
                ending = Ending(failure.reason, f"Pod was rejected: {failure}", rejected=True)
            raise StepFailed(f"volumes: {failure}", ending=ending) from failure

    async def prepare_claims(self, pod: Object) -> None:
        """Prepares the devices of the pod's ResourceClaims."""
        try:
            await self._context.claims.prepare(pod)
        except ClaimFailed as error:
            message = f"Failed to prepare dynamic resources: prepare dynamic resources: {error}"
            self._context.events.event(pod, "Warning", "FailedPrepareDynamicResources", message)
            raise StepFailed(f"resource claims: {error}") from error

    async def create_sandbox(self, pod: Object, attempt: int) -> None:
        context = self._context
        context.measurements.started_pods.inc()
        try:
            if spec.has_user_namespace(pod):
                context.measurements.started_isolated_pods.inc()
                require_user_namespaces(await self._find_features(pod))
            config = self._sandbox_config(pod, attempt, self._find_runtime_class(pod))
            for message in describe_omitted_dns(pod, self._read_dns()):
                context.events.event(pod, "Warning", "DNSConfigForming", message)
            await context.groups.update()
            await context.groups.create_pod_group(pod, self.group_limits(pod))
            make_log_directory(Path(config.log_directory))
            await context.runtime.run_sandbox(config)
        except (ConfigError, RuntimeFailure, OSError) as error:
            context.measurements.failed_pods.inc()
            if spec.has_user_namespace(pod):
                context.measurements.failed_isolated_pods.inc()
            context.events.event(pod, "Warning", "FailedCreatePodSandBox", f"Failed to create pod sandbox: {error}")
            raise StepFailed(f"sandbox: {error}") from error

    def _read_dns(self) -> ClusterDns:
        return replace(self._context.facts.dns, host=machine.read_resolver(self._context.resolv_conf))

    def _sandbox_config(self, pod: Object, attempt: int, runtime_class: Object | None = None) -> SandboxConfig:
        facts = replace(self._context.facts, dns=self._read_dns())
        uid = pod["metadata"]["uid"]
        root_id = reserve_user_ids(self._context.pods_root, uid) if spec.has_user_namespace(pod) else None
        config = build_sandbox_config(pod, attempt, facts, runtime_class, root_id)
        group = self._context.groups.choose_group(pod)
        return replace(config, cgroup_parent=group.rpartition("/")[2] if is_slice(group) else group)

    def _find_runtime_class(self, pod: Object) -> Object | None:
        name = pod["spec"].get("runtimeClassName")
        if not name:
            return None
        found = self._context.runtime_classes.store.get(name)
        if found is None:
            raise ConfigError(f'failed to get sandbox runtime: runtimeclasses.node.k8s.io "{name}" not found')
        return found

    async def _find_features(self, pod: Object) -> HandlerFeatures:
        """Returns the features of the runtime's configuration for this pod. Raises ConfigError or RuntimeFailure."""
        name = (self._find_runtime_class(pod) or {}).get("handler", "")
        return (await self._context.runtime.readiness()).features.handlers.get(name, HandlerFeatures())

    # Starting

    async def start_container(self, pod: Object, runtime: PodRuntime, action: StartContainer) -> None:
        """Starts a container in the pod's newest sandbox."""
        kind = _describe_kind(pod, action.name)
        self._context.measurements.started_containers.labels(kind).inc()
        try:
            await self._start_container(pod, runtime, action)
        except StepFailed as error:
            if error.waiting is not None:
                self._context.measurements.failed_containers.labels(kind, error.waiting.reason).inc()
            if spec.has_user_namespace(pod) and not action.attempt:
                self._context.measurements.failed_isolated_pods.inc()
            raise

    async def _start_container(self, pod: Object, runtime: PodRuntime, action: StartContainer) -> None:
        context, sandbox = self._context, runtime.sandbox
        assert sandbox is not None, "a container is only started in a sandbox that was observed"
        container = _find_container(pod, action.name)
        image = await self._image(pod, container)
        config = await self._config(
            context.image_volumes.as_host_paths(pod), container, runtime, sandbox, action.attempt, image
        )
        try:
            sandbox_config = self._sandbox_config(pod, sandbox.attempt)
            make_log_directory(Path(sandbox_config.log_directory), action.name)
            container_id = await context.runtime.create_container(sandbox.id, config, sandbox_config)
        except (ConfigError, RuntimeFailure, OSError) as error:
            raise self._failed(pod, action.name, "CreateContainerError", error) from error
        self._event(pod, action.name, "Normal", "Created", "Container created")
        try:
            # containerd reports a canceled start as the container's failure, with the exit code 128.
            await run_to_end(context.runtime.start_container(container_id))
        except RuntimeFailure as error:
            raise self._failed(pod, action.name, "RunContainerError", error) from error
        self._event(pod, action.name, "Normal", "Started", "Container started")
        await self._post_start(pod, container, container_id, sandbox)

    async def _image(self, pod: Object, container: Object) -> FoundImage:
        """Provides the container's image, and the images that it mounts."""
        context = self._context
        try:
            await context.image_volumes.mount(pod, container)
            return await context.images.ensure(pod, container)
        except ImageProblem as problem:
            delay_s = max((problem.retry_at - context.env.clock.now()).total_seconds(), 0.0)
            raise StepFailed(str(problem), Waiting(problem.reason, str(problem)), delay_s) from problem
        except RuntimeFailure as error:
            raise self._failed(pod, container["name"], "ImageInspectError", error) from error
        except OSError as error:
            raise self._failed(pod, container["name"], "CreateContainerError", error) from error

    async def _config(
        self,
        pod: Object,
        container: Object,
        runtime: PodRuntime,
        sandbox: Sandbox,
        attempt: int,
        image: FoundImage,
    ) -> ContainerConfig:
        context = self._context
        pod_ips = context.host_ips if spec.is_on_host_network(pod) else sandbox.ips
        try:
            read_probes(container)
            if not context.services.synced and not is_static_pod(pod):
                raise ConfigError("services have not yet been read at least once, cannot construct envvars")
            config_maps, secrets = await context.sources.fetch(
                pod["metadata"]["namespace"], environment.find_references(container)
            )
            found = environment.Sources(
                config_maps,
                secrets,
                context.services.store.list(),
                read_env_files(context.pods_root, pod["metadata"]["uid"], environment.find_files(container)),
                pod_ips,
                context.host_ips,
                context.reporter.allocatable,
            )
            plugin_devices = await context.resources.devices.prepare(pod, container)
            if claimed := context.claims.cdi_devices(pod, container):
                names = (*plugin_devices.cdi_devices, *claimed)
                plugin_devices = replace(plugin_devices, cdi_devices=names)
            if plugin_devices.cdi_devices:
                plugin_devices = resolve_cdi(plugin_devices, await context.runtime.version())
            env = {**plugin_devices.env, **environment.build_environment(pod, container, found)}
            host_content = machine.read_hosts() if spec.is_on_host_network(pod) else ""
            context.volumes.write_hosts(pod, build_hosts_file(pod, pod_ips, context.facts.dns.domain, host_content))
            mounts = await context.volumes.prepare_mounts(pod, container, attempt, env)
            if wants_recursive_read_only(container):
                mounts = make_recursive(mounts, container, await self._find_features(pod))
            return build_container_config(
                pod,
                container,
                attempt,
                image_ref=image.ref,
                image_user=image.user,
                env=env,
                mounts=mounts,
                devices=context.volumes.container_devices(pod, container),
                plugin_devices=plugin_devices,
                volume_groups=context.volumes.list_groups(pod),
                placement=context.resources.place(pod["metadata"]["uid"], container["name"]),
                node=context.facts,
                runtime=runtime,
            )
        except (
            ConfigError,
            UnsupportedProbe,
            DevicesUnavailable,
            PluginFailed,
            RuntimeFailure,
            OSError,
            ApiError,
            TransportError,
        ) as error:
            raise self._failed(pod, container["name"], "CreateContainerConfigError", error) from error

    def _event(self, pod: Object, name: str, type: Literal["Normal", "Warning"], reason: str, message: str) -> None:
        """Records an event about a container."""
        self._context.events.event(pod, type, reason, message, spec.field_path(pod, name))

    def _failed(self, pod: Object, name: str, reason: str, error: Exception) -> StepFailed:
        self._event(pod, name, "Warning", "Failed", f"Error: {error}")
        return StepFailed(str(error), Waiting(reason, str(error)))

    async def _post_start(self, pod: Object, container: Object, container_id: str, sandbox: Sandbox) -> None:
        """Runs the postStart hook. Stops the container if the hook fails. Then the restart policy applies."""
        answer = await self._hook("postStart", pod, container, container_id, sandbox, POST_START_TIMEOUT_S)
        if answer is None or answer.success:
            return
        name = container["name"]
        # The output may contain secrets, so only the kubelet's log has it. A bug report removes this one line.
        log.warning("pod %s: postStart hook of container %s: %r", key_of(pod), name, answer.message)
        self._event(pod, name, "Warning", "FailedPostStartHook", "PostStartHook failed")
        self._event(pod, name, "Normal", "Killing", "FailedPostStartHook")
        try:
            await self._context.runtime.stop_container(container_id, spec.grace_s(pod))
        except RuntimeFailure as error:
            raise StepFailed(
                f"container {container['name']} whose postStart hook failed was not stopped: {error}"
            ) from error

    async def _hook(
        self, name: str, pod: Object, container: Object, container_id: str, sandbox: Sandbox | None, timeout_s: float
    ) -> HandlerResult | None:
        hook = (container.get("lifecycle") or {}).get(name) or {}
        handler = next((h for h in HOOKS if hook.get(h) is not None), "")
        if not handler:
            return None
        ips = self._context.host_ips if spec.is_on_host_network(pod) else sandbox.ips if sandbox is not None else ()
        target = Target(container, container_id, ips[0] if ips else "")
        result = await self._context.handlers.run(handler, hook[handler], target, timeout_s, is_hook=True)
        if result is not None and result.warning:
            self._context.events.event(pod, "Warning", "LifecycleHTTPFallback", result.warning)
        return result

    # Resizing

    def group_limits(self, pod: Object) -> cgroups.GroupLimits:
        """Returns the limits of the cgroup that contains all containers of the pod."""
        limits = pod_limits(pod)
        return cgroups.GroupLimits(
            limits.cpu_shares, self._context.facts.pod_pids_max, limits.cpu_quota_us, limits.memory_limit_bytes
        )

    async def resize_pod(self, pod: Object, limits: cgroups.GroupLimits, runtime: PodRuntime) -> None:
        """Sets the limits of the pod as a whole, and of the containers that inherit them."""
        uid = pod["metadata"]["uid"]
        try:
            if limits.memory_bytes:
                await self._check_memory(limits.memory_bytes, pod_uid=uid)
            with suppress(RuntimeFailure):  # cgroup v1 needs a lower quota here first, and rejects a higher one
                await self._pass_limits_on(pod, runtime)
            await self._context.groups.update_pod_group(pod, limits)
            await self._pass_limits_on(pod, runtime)
        except (RuntimeFailure, OSError, StepFailed) as error:
            message = describe_resize("Pod resize error", pod, str(error))
            self._context.events.event(pod, "Warning", "ResizeError", message)
            raise StepFailed(f"the pod was not resized: {error}") from error

    async def _pass_limits_on(self, pod: Object, runtime: PodRuntime) -> None:
        """Keeps the containers' own resources, which `resize_container` changes."""
        if not (pod["spec"].get("resources") or {}).get("limits"):
            return
        context = self._context
        for running in runtime.containers:
            if running.state is ContainerState.RUNNING:
                own = (
                    _find_container(pod, running.name)
                    if running.resources is None
                    else {"resources": running.resources}
                )
                resources = container_resources(pod, own, context.facts.memory_bytes)
                placement = context.resources.place(pod["metadata"]["uid"], running.name)
                await context.runtime.update_resources(running.id, place_resources(resources, placement))

    async def resize_container(self, pod: Object, action: ResizeContainer, applied: Object | None) -> Object:
        """Gives a running container the resources of its specification, and returns them.

        `applied` are its present resources.
        """
        context = self._context
        container = _find_container(pod, action.name)
        placement = context.resources.place(pod["metadata"]["uid"], action.name)
        resources = place_resources(container_resources(pod, container, context.facts.memory_bytes), placement)
        try:
            if resources.memory_limit_bytes and (applied or {}).get("limits", {}).get("memory"):
                await self._check_memory(resources.memory_limit_bytes, container_id=action.id)
            await context.runtime.update_resources(action.id, resources)
        except (RuntimeFailure, OSError, StepFailed) as error:
            message = describe_resize("Pod resize error", pod, str(error))
            context.events.event(pod, "Warning", "ResizeError", message)
            raise StepFailed(f"container {action.name} was not resized: {error}") from error
        return dict(container.get("resources") or {})

    async def _check_memory(self, limit_bytes: int, *, container_id: str = "", pod_uid: str = "") -> None:
        """Raises StepFailed if the container or the pod uses more memory than the new limit.

        The kernel would end a process.
        """
        used_bytes = sum(
            usage.memory_working_set_bytes
            for usage in await self._context.runtime.usage()
            if container_id == usage.container_id or pod_uid == usage.pod.uid
        )
        if used_bytes >= limit_bytes:
            raise StepFailed(f"attempting to set the memory limit ({limit_bytes}) below current usage ({used_bytes})")

    # Stopping and removing

    async def prepare_stop(self, pod: Object, sandbox: Sandbox | None, action: StopContainer) -> None:
        """Records that the container stops, and runs its preStop hook."""
        self._event(pod, action.name, "Normal", "Killing", action.message)
        container = spec.find_container(pod, action.name)
        if container is None or not action.has_hook:
            return
        answer = await self._hook("preStop", pod, container, action.id, sandbox, action.grace_s)
        if answer is not None and not answer.success:
            log.warning("pod %s: preStop hook of container %s: %r", key_of(pod), action.name, answer.message)
            self._event(pod, action.name, "Warning", "FailedPreStopHook", "PreStopHook failed")

    async def stop_container(self, pod: Object, action: StopContainer, grace_s: float) -> None:
        """Sends SIGTERM, and SIGKILL after `grace_s`, which is what the preStop hook has left."""
        try:
            await self._context.runtime.stop_container(action.id, max(grace_s, GRACE_MIN_S))
        except RuntimeFailure as error:
            message = f"error killing container {action.name}: {error}"
            self._context.events.event(pod, "Warning", "FailedKillPod", message)
            raise StepFailed(f"container {action.name} was not stopped: {error}") from error

    async def stop_sandbox(self, pod: Object, sandbox_id: str) -> None:
        try:
            await self._context.runtime.stop_sandbox(sandbox_id)
        except RuntimeFailure as error:
            self._context.events.event(pod, "Warning", "FailedKillPod", f"error killing pod: {error}")
            raise StepFailed(f"sandbox {sandbox_id} was not stopped: {error}") from error

    async def remove(self, container_id: str = "", sandbox_id: str = "") -> None:
        try:
            if container_id:
                await self._context.runtime.remove_container(container_id)
            if sandbox_id:
                await self._context.runtime.stop_sandbox(sandbox_id)
                await self._context.runtime.remove_sandbox(sandbox_id)
        except RuntimeFailure as error:
            raise StepFailed(f"{container_id or sandbox_id} was not removed: {error}") from error


def _describe_kind(pod: Object, name: str) -> str:
    """Returns the label `container_type` of metrics."""
    kinds = {"init_container": spec.init_containers(pod), "ephemeral_container": spec.ephemeral_containers(pod)}
    return next((kind for kind, found in kinds.items() if name in [c["name"] for c in found]), "container")


def _find_container(pod: Object, name: str) -> Object:
    container = spec.find_container(pod, name)
    if container is None:
        raise StepFailed(f"the pod has no container {name}")
    return container
