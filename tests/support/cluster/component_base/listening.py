"""Helpers that several tests share. Subject: component base, listening."""

from k8sfromscratch.component_base.http.messages import Request, Response


async def _respond(request: Request) -> Response:
    return Response(200)
