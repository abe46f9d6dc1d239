"""Helpers that several tests share. Subject: controller manager, missing kinds."""

import orjson

from k8sfromscratch.api.registry import DEVICE_TAINT_RULES
from k8sfromscratch.component_base.http.messages import Response

GROUP = f"/apis/{DEVICE_TAINT_RULES.api_version}"


def refuse(error):
    return Response(error.code, orjson.dumps(error.status()))
