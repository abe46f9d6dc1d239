"""Helpers that several tests share. Subject: apiserver, space."""

from collections.abc import Awaitable
from typing import Any

from k8sfromscratch.component_base.http.messages import Response
from k8sfromscratch.core.identity.access import UserInfo
from tests.support.cluster.apiserver.fixtures import Api

LARGE = "x" * 50_000


CORE = "/api/v1/namespaces/default"
MAPS = f"{CORE}/configmaps"


MERGE = {"content-type": "application/merge-patch+json"}
TENANT = UserInfo("tenant", ("system:masters",))
NEIGHBOR = UserInfo("neighbor", ("system:masters",))


def build_map(name: str, text: str = LARGE, **metadata: Any) -> dict[str, Any]:
    return {"metadata": {"name": name, **metadata}, "data": {"a": text}}


def patch_label(api: Api, number: int, user: UserInfo = TENANT) -> Awaitable[Response]:
    return api.request("PATCH", f"{MAPS}/large", {"metadata": {"labels": {"a": str(number)}}}, user=user, headers=MERGE)


async def require_room(api: Api, name: str = "small") -> None:
    await api.json("POST", MAPS, build_map(name, "x"), user=NEIGHBOR, status=201)
