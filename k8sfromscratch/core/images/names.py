"""Parses and normalizes image names: `busybox` becomes `docker.io/library/busybox:latest`.

Source: the grammar and defaults of distribution's reference package.
"""

import re

from k8sfromscratch.common.records import record

_HOST = re.compile(
    r"(?:[a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?(?:\.[a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?)*|\[[0-9a-fA-F:]+\])(?::[0-9]+)?"
)
_PATH = re.compile(r"[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*(?:/[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*)*")
_TAG = re.compile(r"[\w][\w.-]{0,127}", re.ASCII)
_DIGEST = re.compile(r"[A-Za-z][A-Za-z0-9]*(?:[-_+.][A-Za-z][A-Za-z0-9]*)*:[0-9a-fA-F]{32,}")

DEFAULT_HOST = "docker.io"
DEFAULT_TAG = "latest"
PATH_CHARACTERS_MAX = 255


@record
class ImageName:
    """A normalized image name. `tag` is empty only if there is a digest."""

    host: str
    path: str
    tag: str
    digest: str

    def __str__(self) -> str:
        return (
            f"{self.host}/{self.path}"
            + (f":{self.tag}" if self.tag else "")
            + (f"@{self.digest}" if self.digest else "")
        )


def parse_image_name(text: str) -> ImageName:
    """Parses an image name. Raises ValueError with upstream's message if it is not valid."""
    invalid = f'couldn\'t parse image name "{text}": invalid reference format'
    name, at, digest = text.partition("@")
    if at and not _DIGEST.fullmatch(digest):
        raise ValueError(invalid)
    tag = ""
    colon = name.rfind(":")
    if colon > name.rfind("/"):
        name, tag = name[:colon], name[colon + 1 :]
        if not _TAG.fullmatch(tag):
            raise ValueError(invalid)
    host, slash, path = name.partition("/")
    if not slash or not ("." in host or ":" in host or host == "localhost" or host.lower() != host):
        host, path = DEFAULT_HOST, name
    if host in ("index.docker.io", DEFAULT_HOST):
        host = DEFAULT_HOST
        path = path if "/" in path else f"library/{path}"
    if len(path) > PATH_CHARACTERS_MAX:
        reason = f"repository name must not be more than {PATH_CHARACTERS_MAX} characters"
        raise ValueError(f'couldn\'t parse image name "{text}": {reason}')
    if not _HOST.fullmatch(host) or not _PATH.fullmatch(path):
        is_uppercase = path != path.lower() and _PATH.fullmatch(path.lower())
        raise ValueError(f"{invalid}: repository name ({path}) must be lowercase" if is_uppercase else invalid)
    return ImageName(host, path, tag or ("" if digest else DEFAULT_TAG), digest)


def pull_policy(container_image: str, policy: str | None) -> str:
    """Returns the container's policy, or the default: Always for `latest`, else IfNotPresent."""
    if policy:
        return policy
    name = parse_image_name(container_image)
    return "Always" if name.tag == DEFAULT_TAG and not name.digest else "IfNotPresent"
