"""Starts an agent or finds the running one, and opens a session with it.

Each step may have been done by another developer's command, or by one that was killed. So all commands repeat all steps
until the agent answers.

The agent meets the Pod Security level `restricted`. The agent runs in the add-ons' image, which our machines have. With
`kfs up --runtime native` and on other Kubernetes distributions (1.31 or later), it uses Docker Hub's
`python:3.13-slim`.
"""

import asyncio
import contextlib
import getpass
import io
import secrets
import socket
import zipfile
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass, field
from http import HTTPStatus
from importlib.metadata import files
from pathlib import Path

import k8sfromscratch
from k8sfromscratch.api import registry
from k8sfromscratch.api.conditions import condition_of, is_condition_true
from k8sfromscratch.api.errors import AlreadyExists, Conflict, Forbidden, NotFound
from k8sfromscratch.api.objects import Object, is_deleting, status_of
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client.https import HttpsTransport, Refused
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.errors import Fatal
from k8sfromscratch.core.network.intercept import agent_objects, diversion
from k8sfromscratch.core.network.intercept.target import Target
from k8sfromscratch.tools.develop.agent.streams import running
from k8sfromscratch.tools.develop.agent.tunnel import Refusal
from k8sfromscratch.tools.develop.port_forward import PortForward
from k8sfromscratch.tools.develop.session import Network, Session, report
from k8sfromscratch.tools.inspection.connection import Connection

PUBLIC_IMAGE = "docker.io/library/python:3.13-slim"
"""For clusters that name no image in the ConfigMap kube-public/kfs-agent."""
START_TIMEOUT_S = 180.0
"""Includes the download of the image."""
REPORT_AFTER_S = 10.0
"""After this time, the command prints what it waits for."""
JOIN_TIMEOUT_S = 20.0
POLL_S = 0.2
_HOPELESS = ("ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName", "CrashLoopBackOff")


class _NotYet(Exception):
    """The agent cannot be joined yet, for the reason in the message."""


@dataclass
class AgentJob:
    """Without a `target`, the agent serves only this command. `job` is the Job that `open` has last used."""

    connection: Connection
    image: str | None
    target: Target | None = None
    job: Object | None = None
    pod: Object = field(default_factory=dict)

    @property
    def name(self) -> str:
        """The name of the agent, or an empty string without a Job."""
        return agent_objects.name_agent(self.job or {})

    @contextlib.asynccontextmanager
    async def open(
        self, ports: dict[int, int], header: tuple[str, str] | None, networks: Sequence[Network]
    ) -> AsyncIterator[tuple[Session, asyncio.Future[None]]]:
        """Yields the session, and the task of its tunnel. Raises Fatal, Refusal, ApiError and TransportError."""
        loop = asyncio.get_running_loop()
        began_s, is_reported = loop.time(), False
        async with contextlib.AsyncExitStack() as stack:
            while True:
                try:
                    await self._find_pod()
                    addresses = [each["ip"] for each in self.pod["status"]["podIPs"]]
                    session = Session(ports, addresses, networks)
                    tunnel = await stack.enter_async_context(self._join(session, header))
                    break
                except _NotYet as reason:
                    if loop.time() - began_s > START_TIMEOUT_S:
                        raise Fatal(f"the agent has not started within {START_TIMEOUT_S:g} s: {reason}") from None
                    if loop.time() - began_s > REPORT_AFTER_S and not is_reported:
                        is_reported = True
                        report(f"waiting for the agent: {reason}")
                await asyncio.sleep(POLL_S)
            yield session, tunnel

    @contextlib.asynccontextmanager
    async def run_tunnel(self, session: Session) -> AsyncIterator[asyncio.Future[None]]:
        """Connects the session's tunnel to the pod that `open` has found. Raises TransportError and OSError."""
        port = agent_objects.choose_tunnel_port(self.target)
        transport = self.connection.client.transport
        assert isinstance(transport, HttpsTransport)
        async with asyncio.timeout(JOIN_TIMEOUT_S):
            forward = await PortForward.open(transport, self.connection.namespace, self.pod["metadata"]["name"], port)
        try:
            async with running(session.tunnel.run(forward.read, forward.write)) as (tunnel,):
                yield tunnel
        finally:
            await forward.close()

    async def delete(self) -> None:
        """Deletes the Job with all its objects."""
        if self.job is not None:
            name, uid = self.job["metadata"]["name"], self.job["metadata"]["uid"]
            with contextlib.suppress(NotFound, Conflict):
                await self.connection.client.delete(
                    registry.JOBS, name, self.connection.namespace, uid=uid, propagation_policy="Background"
                )
            self.job = None

    @contextlib.asynccontextmanager
    async def _join(self, session: Session, header: tuple[str, str] | None) -> AsyncIterator[asyncio.Future[None]]:
        async with contextlib.AsyncExitStack() as stack:
            try:
                tunnel = await stack.enter_async_context(self.run_tunnel(session))
                await session.join(_name_user(), header)
            except Refusal:
                raise
            except (OSError, TransportError) as error:
                if isinstance(error, Refused) and error.status in _REMEDIES:
                    raise Fatal(
                        f"the cluster refuses port-forward ({error.status}): {_REMEDIES[error.status]}"
                    ) from error
                raise _NotYet(f"its pod does not answer through port-forward ({error})") from error
            yield tunnel

    async def _find_pod(self) -> None:
        job = await self._ensure_job()
        selector = f"{agent_objects.AGENT_LABEL}={self.name}"
        listed = await self.connection.client.list(registry.PODS, self.connection.namespace, label_selector=selector)
        reason = f"the Job {job['metadata']['name']} has no pod; see `kubectl describe job {job['metadata']['name']}`"
        for pod in listed["items"]:
            if is_condition_true(pod, "Ready") and not is_deleting(pod):
                self.pod = pod
                return
            reason = _explain(pod)
        raise _NotYet(reason)

    async def _ensure_job(self) -> Object:
        if self.job is not None:
            try:
                self.job = await self._get(registry.JOBS, self.job)
            except NotFound:
                self.job = None
        is_new = self.job is None
        if self.job is None:
            agent = f"kfs-agent-{secrets.token_hex(4)}"
            job = await self._ensure(
                registry.JOBS, agent_objects.build_job(agent, *await self._find_image(), self.target)
            )
            if not agent_objects.name_agent(job):
                raise Fatal(f"the Job {job['metadata']['name']} is not an agent of kfs; rename or delete it")
            self.job = job
        job = self.job
        if self.target is not None and not agent_objects.is_current(job, self.target):
            if diversion.find_agent(self.target.service) == self.name:
                raise Fatal("the Service's ports have changed during another intercept; end that one with --restore")
            await self.delete()
            raise _NotYet("an outdated agent is being deleted")
        if is_deleting(job) or is_condition_true(job, "Complete"):
            raise _NotYet("the previous agent is being deleted")
        if is_new or job["spec"].get("suspend"):
            await self._complete(job)
        return job

    async def _ensure_policies(self, job: Object, target: Target) -> None:
        """Raises TargetError if the agent would be out of reach for clients in another namespace."""
        client, name = self.connection.client, self.connection.namespace
        namespace: Object = {"metadata": {"labels": {"kubernetes.io/metadata.name": name}}}
        try:
            namespace = await client.get(registry.NAMESPACES, name)
            policies = (await client.list(registry.NETWORK_POLICIES))["items"]
        except Forbidden:
            report("you may not read the NetworkPolicies of other namespaces; their egress rules can cut off clients")
            policies = (await client.list(registry.NETWORK_POLICIES, name))["items"]
        for_egress, warnings = agent_objects.build_egress_policies(job, target, namespace, policies)
        for warning in warnings:
            report(warning)
        for policy in (*agent_objects.build_policies(job, target, policies), *for_egress):
            await self._ensure(registry.NETWORK_POLICIES, policy)

    async def _complete(self, job: Object) -> None:
        """Creates the Job's other objects, and lets it start."""
        client, namespace, target = self.connection.client, self.connection.namespace, self.target
        pods_address = ""
        if target is not None:
            service = await self._ensure(registry.SERVICES, agent_objects.build_pods_service(job, target))
            pods_address = service["spec"]["clusterIP"]
            await self._ensure(registry.SERVICE_ACCOUNTS, agent_objects.build_account(job))
            # The role `edit` may not create these. The agent reports the consequence when the command joins.
            with contextlib.suppress(Forbidden):
                for resource, permission in agent_objects.build_permissions(job, target):
                    await self._ensure(resource, permission)
            await self._ensure_policies(job, target)
        await self._ensure(registry.CONFIG_MAPS, agent_objects.build_program(job, pack_agent(), target, pods_address))
        if job["spec"].get("suspend"):
            # The Job's controller would report a refusal by a quota or policy only in an event.
            template = job["spec"]["template"]
            pod = template | {"apiVersion": "v1", "kind": "Pod"}
            pod["metadata"] = template["metadata"] | {"name": self.name}
            await client.create(registry.PODS, pod, namespace=namespace, dry_run=True)
            await client.patch(registry.JOBS, job["metadata"]["name"], {"spec": {"suspend": False}}, namespace)

    async def _find_image(self) -> tuple[str, str]:
        """Returns the image, and the program in it that runs Python."""
        if self.image is None:
            with contextlib.suppress(NotFound, Forbidden, KeyError):
                published = await self.connection.client.get(registry.CONFIG_MAPS, "kfs-agent", "kube-public")
                return published["data"]["image"], published["data"]["python"]
        return self.image or PUBLIC_IMAGE, "python3"

    async def _ensure(self, resource: Resource, wanted: Object) -> Object:
        try:
            return await self.connection.client.create(resource, wanted, namespace=self.connection.namespace)
        except AlreadyExists:
            try:
                return await self._get(resource, wanted)
            except NotFound as error:
                raise _NotYet("the previous agent is being deleted") from error

    async def _get(self, resource: Resource, obj: Object) -> Object:
        return await self.connection.client.get(resource, obj["metadata"]["name"], self.connection.namespace)


_REMEDIES: dict[int, str] = {
    HTTPStatus.FORBIDDEN: "ask an administrator for the permissions get and create for pods/portforward",
    HTTPStatus.BAD_REQUEST: "simulated nodes run no programs; use a lab or `kfs up --runtime native`",
}


def pack_agent() -> bytes:
    """Returns a zip file that Python can run: the agent with all that it imports, and h11's license."""
    package = Path(k8sfromscratch.__file__).parent
    modules = [*Path(__file__).with_name("agent").glob("*.py"), Path(diversion.__file__)]
    contents = {"__main__.py": b"from k8sfromscratch.tools.develop.agent.server import main\nmain()\n"}
    for module in modules:
        name = module.relative_to(package.parent)
        contents |= {(folder / "__init__.py").as_posix(): b"" for folder in name.parents[:-1]}
        contents[name.as_posix()] = module.read_bytes()
    for file in files("h11") or ():
        if file.suffix == ".py" or file.name.startswith("LICENSE"):
            contents[file.as_posix()] = file.read_binary()
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w", zipfile.ZIP_DEFLATED) as archive:
        for path, content in contents.items():
            archive.writestr(path, content)
    return packed.getvalue()


def _explain(pod: Object) -> str:
    """Returns why the pod is not ready. Raises Fatal if waiting cannot help."""
    name = pod["metadata"]["name"]
    for container in status_of(pod).get("containerStatuses") or ():
        waiting = container["state"].get("waiting") or {}
        if waiting.get("reason") in _HOPELESS:
            ended = container.get("lastState", {}).get("terminated", {})
            raise Fatal(
                f"the agent cannot start ({waiting['reason']}): {ended.get('message') or waiting.get('message')};"
                " --image names another image, which needs Python 3.11 or later"
            )
    scheduled = condition_of(pod, "PodScheduled") or {}
    return f"the pod {name} is not ready; {scheduled.get('message') or f'see `kubectl describe pod {name}`'}"


def _name_user() -> str:
    """Returns the name that other developers see if they choose the same header."""
    try:
        return f"{getpass.getuser()}@{socket.gethostname()}"
    except (KeyError, OSError):
        return socket.gethostname()
