"""Executes the handlers of probes and lifecycle hooks: exec, httpGet, tcpSocket, grpc and sleep."""

import asyncio
from collections.abc import Mapping
from typing import Any

from k8sfromscratch import KUBERNETES_VERSION
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods.spec import port_number
from k8sfromscratch.common.records import record
from k8sfromscratch.components.kubelet.probes.decisions.probe_request import build_headers, build_target
from k8sfromscratch.components.kubelet.probes.grpc_health import check_health
from k8sfromscratch.components.kubelet.probes.http_get import BrokenBody, NoResponse, NoTls, describe_dial_error, fetch
from k8sfromscratch.core.containers.environment import ConfigError, expand_words
from k8sfromscratch.core.network.families import format_host
from k8sfromscratch.node_interfaces.cri.interface import (
    NotInRuntime,
    Runtime,
    RuntimeFailure,
    RuntimeTimeout,
    RuntimeUnavailable,
)

OUTPUT_BYTES_MAX = 10 * 1024
USER_AGENT = f"kube-probe/{KUBERNETES_VERSION.removeprefix('v').rpartition('.')[0]}"
HOOK_USER_AGENT = USER_AGENT.replace("kube-probe", "kube-lifecycle")
_FALLBACK = "request to HTTPS lifecycle hook got HTTP response, retry with HTTP succeeded"


@record
class HandlerResult:
    """The result of a handler. `message` contains the reason for a failure, and `warning` a doubt about a success.

    `is_error` is true if the handler could not be executed. A hook has then failed, and a probe has no result.
    """

    success: bool
    message: str = ""
    warning: str = ""
    is_error: bool = False


@record
class Target:
    """A running container, and the address of its pod."""

    container: Object
    container_id: str
    pod_ip: str


class Handlers:
    """Executes handlers."""

    def __init__(self, runtime: Runtime) -> None:
        self._runtime = runtime

    async def run(
        self, handler: str, action: Mapping[str, Any], target: Target, timeout_s: float, *, is_hook: bool = False
    ) -> HandlerResult | None:
        """Executes a handler. An `httpGet` hook succeeds with every status code, as in pkg/kubelet/lifecycle.

        Returns None if there is no result, because the runtime or the container is not available.
        """
        match handler:
            case "exec":
                return await self._exec(action, target, timeout_s, is_hook=is_hook)
            case "httpGet":
                return await self._http_get(action, target, timeout_s, is_hook=is_hook)
            case "tcpSocket":
                return await self._tcp_socket(action, target, timeout_s)
            case "grpc":
                service = action.get("service") or ""
                problem = await check_health(target.pod_ip, int(action["port"]), service, timeout_s, USER_AGENT)
                return HandlerResult(not problem, problem)
            case "sleep":
                await asyncio.sleep(float(action.get("seconds", 0)))
                return HandlerResult(True)
        return HandlerResult(False, f"handlers of type {handler} are not supported")

    async def _exec(
        self, action: Mapping[str, Any], target: Target, timeout_s: float, *, is_hook: bool
    ) -> HandlerResult | None:
        """In a probe, `$(NAME)` is the literal `value` of a variable, and empty for one with `valueFrom`."""
        command = list(action.get("command") or [])
        if not is_hook:
            values = {entry["name"]: entry.get("value", "") for entry in target.container.get("env") or ()}
            try:
                command = list(expand_words(command, values))
            except ConfigError as error:
                return HandlerResult(False, str(error), is_error=True)
        try:
            async with asyncio.timeout(timeout_s):
                result = await self._runtime.exec_sync(target.container_id, command, timeout_s)
        except (TimeoutError, RuntimeTimeout):
            text = " ".join(command)
            return HandlerResult(False, f'command timed out: "{text}" timed out after {timeout_s:g}s')
        except (RuntimeUnavailable, NotInRuntime):
            return None
        except RuntimeFailure as error:
            # A container that has just ended gives no result.
            return None if "CONTAINER_EXITED" in str(error) else HandlerResult(False, str(error), is_error=True)
        if result.exit_code == 0:
            return HandlerResult(True)
        return HandlerResult(False, (result.stdout + result.stderr)[:OUTPUT_BYTES_MAX].decode(errors="replace"))

    async def _http_get(
        self, action: Mapping[str, Any], target: Target, timeout_s: float, *, is_hook: bool
    ) -> HandlerResult:
        headers = build_headers(action.get("httpHeaders") or (), HOOK_USER_AGENT if is_hook else USER_AGENT)
        try:
            response = await fetch(_url(action, target), headers, timeout_s, is_hook=is_hook)
        except BrokenBody as error:
            return HandlerResult(True) if is_hook else HandlerResult(False, str(error), is_error=True)
        except (NoResponse, ValueError) as error:
            if is_hook and isinstance(error, NoTls) and action.get("scheme") == "HTTPS":
                # Before 1.26, hooks ignored their scheme. Manifests with a wrong one must keep working.
                public = [each for each in action.get("httpHeaders") or () if each["name"].lower() != "authorization"]
                plain = {**action, "scheme": "HTTP", "httpHeaders": public}
                if (await self._http_get(plain, target, timeout_s, is_hook=True)).success:
                    return HandlerResult(True, warning=_FALLBACK)
            return HandlerResult(False, str(error), is_error=isinstance(error, ValueError))
        if is_hook or 200 <= response.status < 300:
            return HandlerResult(True)
        if 300 <= response.status < 400:
            return HandlerResult(True, warning=f"Probe terminated redirects, Response body: {response.body}")
        return HandlerResult(False, f"HTTP probe failed with statuscode: {response.status}")

    async def _tcp_socket(self, action: Mapping[str, Any], target: Target, timeout_s: float) -> HandlerResult:
        host = action.get("host") or target.pod_ip
        try:
            port = port_number(target.container, action["port"])
        except ValueError as error:
            return HandlerResult(False, str(error), is_error=True)
        try:
            async with asyncio.timeout(timeout_s):
                _, writer = await asyncio.open_connection(host, port)
        except TimeoutError:
            return HandlerResult(False, f"dial tcp {format_host(host, port)}: i/o timeout")
        except OSError as error:
            return HandlerResult(False, describe_dial_error(host, port, error))
        except ValueError as error:  # the API accepts any text as the host
            return HandlerResult(False, f"dial tcp: lookup {host!r:.300}: {error}")
        writer.close()
        try:
            await writer.wait_closed()
        except OSError as error:
            return HandlerResult(True, f"the peer reset the connection: {error}")
        return HandlerResult(True)


def _url(action: Mapping[str, Any], target: Target) -> str:
    host = action.get("host") or target.pod_ip
    authority = format_host(host, port_number(target.container, action["port"]))
    return f"{(action.get('scheme') or 'HTTP').lower()}://{authority}{build_target(action.get('path') or '')}"
