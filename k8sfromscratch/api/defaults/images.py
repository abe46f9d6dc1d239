"""Selects the default pull policy of an image.

Source: SetDefaults_Container in pkg/apis/core/v1/defaults.go, and the grammar of distribution/reference.
"""

import re

from k8sfromscratch.common.bounded_cache import cached

_HOST = r"(?:[A-Za-z0-9](?:[A-Za-z0-9-]*[A-Za-z0-9])?(?:\.[A-Za-z0-9](?:[A-Za-z0-9-]*[A-Za-z0-9])?)*|\[[0-9A-Fa-f:]+\])"
_COMPONENT = r"[a-z0-9]+(?:(?:\.|__?|-+)[a-z0-9]+)*"
_REFERENCE = re.compile(
    rf"(?:{_HOST}(?::[0-9]+)?/)?{_COMPONENT}(?:/{_COMPONENT})*(?::(?P<tag>\w[\w.-]{{0,127}}))?(?P<digest>@.+)?",
    re.ASCII,
)
_REFERENCE_CHARS_MAX = 1024
"""A longer name is invalid or has a digest. Matching it takes much memory."""


@cached()
def choose_pull_policy(image: str) -> str:
    """Returns Always for images with the tag `latest` or without a tag, because they can change.

    A digest cannot change. Invalid names have the policy IfNotPresent, for example placeholders such as `ko://cmd/app`.
    """
    match = _REFERENCE.fullmatch(image) if len(image) <= _REFERENCE_CHARS_MAX else None
    if match is None:
        return "IfNotPresent"
    return "Always" if match["tag"] == "latest" or not (match["tag"] or match["digest"]) else "IfNotPresent"
