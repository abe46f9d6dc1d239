"""Serves the console's page, and forwards its API requests to the apiserver.

    GET  /, /assets/…              the page
    POST /console/session          exchanges the key in the opened address for a token (`sign_in`)
    /console/openid/…              signs in with an OpenID provider (`openid_sessions`)
    POST /console/openid/end       ends a session of either kind, and closes its WebSockets
    GET  /console/callback         the page again: the provider redirects the browser to it
    GET  /console/why              the answer of `kfs why` for an object
    GET  /console/needs            the drawing of the start order
    /console/text/…                objects as YAML, for the editor (`editing`)
    /api, /apis, /openapi, …       the apiserver's answer for the user whose token the request contains

Other websites and other users of the machine must not use the kubeconfig's credentials. Therefore:

- Each API request needs a token. The session's token stands for the kubeconfig's credentials. Any other token is
  forwarded without them, so that a user can sign in as somebody else.
- The header Host must name this machine. A website could otherwise let its own name point to 127.0.0.1.
- The header Origin, if the browser sends it, must be the console's own. There are no CORS headers.
- Forwarded answers are never displayed as pages. Pods could otherwise run scripts in the console's origin.

The page receives watches and followed logs by WebSocket, since browsers open only 6 other connections to one server.
"""

import asyncio
import base64
import binascii
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import urlsplit

import orjson

from k8sfromscratch.api.errors import BadRequest, Forbidden, NotFound, ServiceUnavailable, Unauthorized, from_status
from k8sfromscratch.api.objects import Object
from k8sfromscratch.client import Client
from k8sfromscratch.client.https import HttpsTransport
from k8sfromscratch.client.kubeconfig import Access, transport_for
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.http.messages import Connection as Browser
from k8sfromscratch.component_base.http.messages import Request, Response, Upgrade
from k8sfromscratch.component_base.http.routing import find_route
from k8sfromscratch.component_base.supervision import run_until_first
from k8sfromscratch.core.protocols.streams.websocket_handshake import BEARER_PROTOCOL
from k8sfromscratch.tools.console import editing
from k8sfromscratch.tools.console.sign_in import SignIn
from k8sfromscratch.tools.console.websocket import relay
from k8sfromscratch.tools.explain.answer import explain
from k8sfromscratch.tools.explain.start_order import draw_needs
from k8sfromscratch.tools.inspection.connection import Connection
from k8sfromscratch.tools.inspection.errors import InspectionError
from k8sfromscratch.tools.inspection.gather import read_needs_snapshot, read_snapshot

if TYPE_CHECKING:
    from k8sfromscratch.tools.console.openid_sessions import OpenIdSessions

LOCAL_NAMES = ("127.0.0.1", "localhost")
CALLBACK_PATH = "/console/callback"
API_PATHS = ("api", "apis", "openapi", "version")
API_METHODS = ("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE")

SENT = ("accept", "content-type")
"""Headers of the browser that the apiserver receives."""
RETURNED = ("warning", "retry-after")
"""Headers of the apiserver that the browser receives."""
NOT_A_PAGE = {"Content-Security-Policy": "sandbox; default-src 'none'", "X-Content-Type-Options": "nosniff"}


class Route(NamedTuple):
    """`answer` receives the request and its token. The token is empty for a public route."""

    methods: tuple[str, ...]
    answer: Callable[[Request, str], Awaitable[Response | Upgrade]]
    is_public: bool = False


class Gateway:
    """`access` contains the server and the credentials of the kubeconfig. The page receives `state` when it signs in.
    With `openid`, users can sign in with an OpenID provider.
    """

    def __init__(
        self,
        access: Access,
        assets: Mapping[str, Response],
        sign_in: SignIn,
        state: Mapping[str, str],
        on_signed_in: Callable[[], None] = lambda: None,
        openid: "OpenIdSessions | None" = None,
    ) -> None:
        self._access, self._sign_in = access, sign_in
        self._state, self._on_signed_in = state, on_signed_in
        self._own = transport_for(access)
        self._without_credentials = transport_for(access.without_credentials())
        self._openid = openid
        self._sockets: dict[asyncio.Event, str] = {}
        """For each open WebSocket, the event that closes it, and the token of its page."""
        files = {**assets, CALLBACK_PATH: assets["/"]}
        self._routes = {
            **{f"/{first}/{{rest...}}": Route(API_METHODS, self._forward) for first in API_PATHS},
            f"{editing.PREFIX}/api/{{rest...}}": Route(("GET", "POST", "PUT"), self._answer_text),
            f"{editing.PREFIX}/apis/{{rest...}}": Route(("GET", "POST", "PUT"), self._answer_text),
            "/console/why": Route(("GET",), partial(self._answer_question, answer_why)),
            "/console/needs": Route(("GET",), partial(self._answer_question, answer_needs)),
            "/console/session": Route(("POST",), self._start_session, is_public=True),
            "/console/openid/issuer": Route(("GET",), self._describe_issuer, is_public=True),
            "/console/openid/begin": Route(("POST",), self._begin_openid, is_public=True),
            "/console/openid/finish": Route(("POST",), self._finish_openid, is_public=True),
            "/console/openid/end": Route(("POST",), self._end_session, is_public=True),
            **{path: Route(("GET", "HEAD"), partial(_send_file, file), is_public=True) for path, file in files.items()},
        }

    async def close(self) -> None:
        if self._openid is not None:
            await self._openid.close()
        await self._own.close()
        await self._without_credentials.close()

    async def handle(self, request: Request) -> Response | Upgrade:
        check_origin(request.headers)
        route, _ = find_route(self._routes, request.path)
        if route is None or request.method not in route.methods:
            raise NotFound("the console has no such page")
        if route.is_public:
            return await route.answer(request, "")
        token, _ = read_token(request.headers)
        if not token:
            raise Unauthorized("sign in first")
        if self._openid is not None:
            token = await self._openid.get_id_token(token) or token
        return await route.answer(request, token)

    async def _forward(self, request: Request, token: str) -> Response | Upgrade:
        transport, headers = self._authorize(token)
        if request.headers.get("upgrade", "").lower() == "websocket":
            return Upgrade(partial(self._relay, request, transport, headers))
        return await forward(request, transport, headers)

    async def _relay(
        self, request: Request, transport: HttpsTransport, credentials: Mapping[str, str], browser: Browser
    ) -> None:
        signed_out = asyncio.Event()
        self._sockets[signed_out], protocols = read_token(request.headers)
        try:
            await run_until_first(relay(browser, request, transport, credentials, protocols), signed_out.wait())
        finally:
            del self._sockets[signed_out]

    async def _answer_text(self, request: Request, token: str) -> Response:
        content = await editing.answer_text(request, partial(send_object, *self._authorize(token)))
        return Response(200, orjson.dumps(content), headers=dict(NOT_A_PAGE))

    async def _start_session(self, request: Request, _: str) -> Response:
        """Does not wait for a large body, because a valid code is short."""
        token = self._sign_in.exchange(request.body.decode(errors="replace"))
        if token is None:
            raise Unauthorized("this address was used already: `kfs console` prints a new one after each use")
        self._on_signed_in()
        return self._describe_session(token)

    def _describe_session(self, token: str) -> Response:
        return _answer_json({"token": token, **self._state})

    async def _describe_issuer(self, request: Request, _: str) -> Response:
        return _answer_json(self._openid.provider.describe() if self._openid else {"url": ""})

    async def _begin_openid(self, request: Request, _: str) -> Response:
        return _answer_json(self._get_openid().begin(f"http://{request.headers['host']}{CALLBACK_PATH}"))

    async def _finish_openid(self, request: Request, _: str) -> Response:
        attempt, _, query = request.body.decode(errors="replace").partition("?")
        return self._describe_session(await self._get_openid().finish(attempt, query))

    async def _end_session(self, request: Request, _: str) -> Response:
        token, _protocols = read_token(request.headers)
        self._sign_in.end(token)
        for signed_out, owner in self._sockets.items():
            if owner == token:
                signed_out.set()
        if self._openid is not None:
            await self._openid.end(token)
        return _answer_json({})

    def _get_openid(self) -> "OpenIdSessions":
        if self._openid is None:
            raise NotFound("the console was started without --oidc-issuer-url")
        return self._openid

    def _authorize(self, token: str) -> tuple[HttpsTransport, dict[str, str]]:
        """Returns a transport, and the headers that identify the user."""
        if self._sign_in.is_session(token):
            return self._own, {}
        return self._without_credentials, {"Authorization": f"Bearer {token}"}

    async def _answer_question(
        self, answer: Callable[[Request, Client], Awaitable[Response]], request: Request, token: str
    ) -> Response:
        if self._sign_in.is_session(token):
            return await answer(request, Client(self._own))
        client = Client(transport_for(replace(self._access.without_credentials(), token=token)))
        try:
            return await answer(request, client)
        finally:
            await client.close()


async def _send_file(file: Response, request: Request, _: str) -> Response:
    return file


def _answer_json(content: Mapping[str, str]) -> Response:
    return Response(200, orjson.dumps(content), headers={"Cache-Control": "no-store"})


def check_origin(headers: Mapping[str, str]) -> None:
    """Raises Forbidden for requests of other websites, and for requests to a name that is not this machine's."""
    host = headers.get("host", "")
    try:
        name = urlsplit(f"//{host}").hostname
    except ValueError:
        name = None
    if name not in LOCAL_NAMES:
        raise Forbidden(f"the console answers only at {' and '.join(LOCAL_NAMES)}, not at {host!r}")
    if headers.get("origin", f"http://{host}") != f"http://{host}":
        raise Forbidden("the console answers only its own page")


def read_token(headers: Mapping[str, str]) -> tuple[str, list[str]]:
    """Returns the token of a request, or an empty string, and the WebSocket protocols without the one that contains the
    token.
    """
    offered = [name.strip() for name in headers.get("sec-websocket-protocol", "").split(",") if name.strip()]
    token = headers.get("authorization", "").removeprefix("Bearer ")
    for name in offered:
        if name.startswith(BEARER_PROTOCOL):
            encoded = name.removeprefix(BEARER_PROTOCOL)
            try:
                token = base64.urlsafe_b64decode(encoded + "=" * (-len(encoded) % 4)).decode()
            except (binascii.Error, ValueError) as error:
                raise Unauthorized("the token in the WebSocket protocol is not base64url") from error
    return token, [name for name in offered if not name.startswith(BEARER_PROTOCOL)]


async def forward(request: Request, transport: HttpsTransport, credentials: Mapping[str, str]) -> Response:
    """Returns the apiserver's answer. Raises BadRequest for endless answers, and ServiceUnavailable."""
    if request.arg("watch") in ("true", "1") or request.arg("follow") in ("true", "1"):
        raise BadRequest("the console forwards watches and followed logs only by WebSocket")
    headers = {name: request.headers[name] for name in SENT if name in request.headers}
    try:
        reply = await transport.request(
            request.method, request.raw_path, headers={**headers, **credentials}, body=await request.read_body()
        )
    except TransportError as error:
        raise ServiceUnavailable(f"the apiserver does not answer: {error}") from error
    returned = {name: reply.headers[name] for name in RETURNED if name in reply.headers}
    content_type = reply.headers.get("content-type", "application/json")
    return Response(reply.status, reply.body, content_type, returned | NOT_A_PAGE)


async def send_object(
    transport: HttpsTransport, credentials: Mapping[str, str], method: str, path: str, body: bytes, media_type: str
) -> Object:
    """Returns the object with which the apiserver answers. Raises ApiError."""
    headers = {"Accept": "application/json", **({"Content-Type": media_type} if body else {}), **credentials}
    try:
        reply = await transport.request(method, path, headers=headers, body=body)
    except TransportError as error:
        raise ServiceUnavailable(f"the apiserver does not answer: {error}") from error
    is_json = "json" in reply.headers.get("content-type", "")
    content: Object = orjson.loads(reply.body) if is_json else {"message": reply.body.decode(errors="replace")}
    if reply.status >= HTTPStatus.MULTIPLE_CHOICES:
        raise from_status(content, reply.status)
    return content


async def answer_why(request: Request, client: Client) -> Response:
    """Explains the object `?target=pods/web&namespace=default`, as `kfs why` does."""
    connection = Connection(client, request.arg("namespace") or "default")
    try:
        resource, name, namespace = await connection.resolve(request.arg("target"))
        obj = await client.get(resource, name, namespace)
        explanation = explain(resource, obj, await read_snapshot(client, namespace, connection.now()))
    except InspectionError as error:
        raise BadRequest(str(error)) from error
    except TransportError as error:
        raise ServiceUnavailable(f"the apiserver does not answer: {error}") from error
    content = {"cause": explanation.cause, "remedy": explanation.remedy, "details": explanation.details}
    return Response(200, orjson.dumps(content), headers=dict(NOT_A_PAGE))


async def answer_needs(request: Request, client: Client) -> Response:
    """Returns a drawing for `?namespace=default`, or for each namespace, if it has workloads with needs."""
    connection = Connection(client, request.arg("namespace"))
    try:
        snapshot = await read_needs_snapshot(client, connection.namespace or None, connection.now())
    except TransportError as error:
        raise ServiceUnavailable(f"the apiserver does not answer: {error}") from error
    if not snapshot.objects:
        raise Forbidden("you may not list the workloads here: select a namespace in which you may")
    return Response(200, orjson.dumps({"drawings": draw_needs(snapshot)}), headers=dict(NOT_A_PAGE))
