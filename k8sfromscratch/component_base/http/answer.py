"""Calls a handler and turns its exceptions into error responses, for requests from a socket and for direct calls."""

import logging

import orjson

from k8sfromscratch.api.errors import ApiError, InternalError
from k8sfromscratch.component_base.http.messages import Handler, Request, Response, Upgrade

log = logging.getLogger(__name__)


async def answer(handler: Handler, request: Request) -> Response | Upgrade:
    """Calls the handler and returns its response. An ApiError becomes its Status object. Any other Exception is logged
    and becomes a 500 without details, because they may be confidential.
    """
    try:
        return await handler(request)
    except ApiError as error:
        return error_response(error)
    except Exception:
        log.exception("%s %s failed", request.method, request.path)
        return error_response(
            InternalError(
                "an error on the server has prevented the request from succeeding; the server's log contains the reason"
            )
        )


def error_response(error: ApiError) -> Response:
    headers = {"Retry-After": str(error.retry_after_s)} if error.retry_after_s is not None else {}
    return Response(error.http_code, orjson.dumps(error.status()), headers=headers)
