"""Connections to kubelets and pods: logs, exec, attach, port-forward, and the HTTP proxy to nodes, pods and services.

This module runs admission and authorization. `nodes.target` builds the paths of the kubelet, and `nodes.tunnel` and
`nodes.proxy` forward the data.
"""

from collections.abc import Callable, Sequence

from k8sfromscratch.api.errors import ApiError, BadRequest, Forbidden, InternalError, NotFound, not_found
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.quantity import read_int64
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.api.subresource_kinds import describe_subresource
from k8sfromscratch.component_base.http.messages import Response, Upgrade
from k8sfromscratch.component_base.long_work import run_sized
from k8sfromscratch.components.apiserver.admission.phases import Admission
from k8sfromscratch.components.apiserver.nodes import target as streaming_target
from k8sfromscratch.components.apiserver.nodes import tunnel as streaming_tunnel
from k8sfromscratch.components.apiserver.nodes.fetching import Fetched, fetch
from k8sfromscratch.components.apiserver.nodes.kubelet import Kubelets
from k8sfromscratch.components.apiserver.nodes.messages import LOG_PROTOCOLS, send_log
from k8sfromscratch.components.apiserver.nodes.proxy import Proxy
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.store.feed import Feed
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.protocols.streams import remotecommand
from k8sfromscratch.core.protocols.streams.websocket_handshake import select_protocol


class Streaming:
    def __init__(
        self,
        kubelets: Kubelets,
        feed: Feed,
        admission: Admission,
        authorize_create: Callable[[Call], None],
        proxy: Proxy,
    ) -> None:
        self._kubelets, self._feed, self._admission = kubelets, feed, admission
        self._authorize_create = authorize_create
        self._proxy = proxy

    async def log(self, call: Call) -> Response | Upgrade:
        """Returns the log of a container. With `follow`, the response ends when the kubelet ends it."""
        pod = await self._find_pod(call)
        container = streaming_target.find_container(pod, call.request.arg("container"))
        target = streaming_target.build_log_target(pod, container, call.request)
        if not pod["spec"].get("nodeName"):
            return Response(200, b"", "text/plain")
        unchecked = call.request.arg("insecureSkipTLSVerifyBackend") in ("true", "1")
        endpoint = self._kubelets.endpoint(pod["spec"]["nodeName"], call.objects, unchecked=unchecked)

        async def open_log() -> Fetched:
            fetched = await fetch(endpoint, "GET", target)
            if fetched.status != 200:
                raise _build_error(fetched.status, (await fetched.text()).strip(), call)
            return fetched

        if call.request.is_websocket:
            return send_log(call.request, open_log, _select_protocol(call, LOG_PROTOCOLS))
        response = (await open_log()).response()
        response.content_type, response.headers = "text/plain", {}
        return response

    async def command(self, call: Call) -> Upgrade:
        """Starts exec or attach."""
        pod = await self._prepare_connection(call)
        request, subresource = call.request, call.info.subresource
        container = streaming_target.find_container(pod, request.arg("container"))
        endpoint = self._kubelets.endpoint(streaming_target.find_host(pod), call.objects)
        wanted = streaming_target.parse_streams(request)
        target = streaming_target.build_command_target(
            subresource, pod, container, wanted, request.query.get("command") or []
        )
        if not call.request.is_websocket:
            return streaming_tunnel.tunnel(request, endpoint, target)
        return streaming_tunnel.forward_command(
            request, endpoint, target, wanted, _select_protocol(call, remotecommand.PROTOCOLS)
        )

    async def port_forward(self, call: Call) -> Upgrade:
        pod = await self._prepare_connection(call)
        endpoint = self._kubelets.endpoint(streaming_target.find_host(pod), call.objects)
        ports = [port for value in call.request.query.get("ports", []) for port in value.split(",")]
        target = await run_sized(len(ports) * len("&port=80"), streaming_target.build_port_forward_target, pod, ports)
        offered = call.request.headers.get("sec-websocket-protocol", "")
        if call.request.is_websocket and select_protocol(offered, (streaming_tunnel.PORT_FORWARD_TUNNEL,)):
            return streaming_tunnel.forward_port(call.request, endpoint, target)
        return streaming_tunnel.tunnel(call.request, endpoint, target)

    async def proxy(self, call: Call) -> Response:
        await self._feed.caught_up()
        await self._admit(call, {"path": f"/{call.info.rest}"})
        return await self._proxy.serve(call)

    async def _prepare_connection(self, call: Call) -> Object:
        """Returns the pod after authorization and admission for an upgraded connection."""
        if "upgrade" not in call.request.headers.get("connection", "").lower() or not call.request.headers.get(
            "upgrade"
        ):
            raise BadRequest("Upgrade request required")
        if call.info.verb != "create":
            # A WebSocket begins with GET, but running commands needs the right to create.
            self._authorize_create(call)
        pod = await self._find_pod(call)
        await self._admit(call, _build_options(call))
        return pod

    async def _find_pod(self, call: Call) -> Object:
        await self._feed.caught_up()
        pod = call.objects.get(PODS, call.info.name, call.namespace)
        if pod is None:
            raise not_found(PODS.plural, call.info.name)
        return pod

    async def _admit(self, call: Call, options: Object) -> None:
        info = call.info
        kind, group, version, _ = describe_subresource(call.served.resource, info.subresource)
        options_object = {"kind": kind, "apiVersion": f"{group}/{version}" if group else version, **options}
        request = AdmissionRequest(
            "CONNECT",
            call.served.resource,
            info.subresource,
            call.namespace,
            info.name,
            call.user,
            options_object,
            None,
            warnings=call.warnings,
            audit_annotations=call.audit_annotations,
        )
        await self._admission.mutate(request)
        await self._admission.validate(request)


def _build_options(call: Call) -> Object:
    """Returns the query as the object that admission receives, for example PodExecOptions."""
    options: Object = {}
    for name, values in call.request.query.items():
        if name in ("stdin", "stdout", "stderr", "tty"):
            options[name] = streaming_target.is_true(call.request, name)
        elif name == "ports":
            options[name] = [port for port in map(read_int64, ",".join(values).split(",")) if port is not None]
        elif name in ("command", "container"):
            options[name] = values if name == "command" else call.request.arg(name)
    return options


def _select_protocol(call: Call, supported: Sequence[str]) -> str:
    """Selects the WebSocket subprotocol. Raises BadRequest."""
    protocol = select_protocol(call.request.headers.get("sec-websocket-protocol", ""), supported)
    if protocol is None:
        names = ", ".join(name for name in supported if name)
        raise BadRequest(f"unable to upgrade: none of the offered protocols is supported. Use {names}")
    return protocol


def _build_error(status: int, text: str, call: Call) -> ApiError:
    """Returns the error for a response of the kubelet. A redirect becomes an internal error."""
    message, details = text or f"the kubelet returned {status}", {"name": call.info.name, "kind": PODS.plural}
    error_class = {400: BadRequest, 403: Forbidden, 404: NotFound}.get(status, InternalError)
    return error_class(message, details=details, code=status if status >= 400 else 500)
