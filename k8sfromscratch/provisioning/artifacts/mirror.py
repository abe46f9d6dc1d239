"""Finds the mirror for Debian's packages: KFS_DEBIAN_MIRROR, that of this host's apt, or that of a machine
or container.
"""

import os
import re
from collections.abc import Callable
from functools import cache
from glob import glob
from pathlib import Path
from typing import NamedTuple

from k8sfromscratch.provisioning.errors import LabError

VARIABLE = "KFS_DEBIAN_MIRROR"
SOURCES = (
    "/etc/apt/sources.list",
    "/etc/apt/sources.list.d/*.list",
    "/etc/apt/sources.list.d/*.sources",
    "/etc/apt/mirrors/*.list",
)
PRINT_SOURCES = f"cat {' '.join(SOURCES)} 2>/dev/null; true"
"""A shell command whose output `offer_sources` accepts."""
_offered: list[Callable[[], str]] = []


class Mirror(NamedTuple):
    """The URLs of the main archive and of the security updates."""

    main: str
    security: str


def parse_sources(text: str) -> Mirror | None:
    """Returns Debian's mirror in apt's files of any format, or None.

    Other vendors' repositories can also end with /debian, so one with security updates beside it is preferred.
    """
    urls = [url.rstrip("/") for url in re.findall(r"\bhttps?://\S+", re.sub(r"#.*", "", text))]
    security = [url for url in urls if url.endswith("/debian-security")]
    candidates = [url for url in urls if re.fullmatch(r"https?://[^/]+/debian", url) or f"{url}-security" in security]
    main = min(candidates, key=lambda url: f"{url}-security" not in security, default=None)
    return Mirror(main, next(iter(security), f"{main}-security")) if main else None


def search_mirror() -> Mirror | None:
    if url := os.environ.get(VARIABLE, "").rstrip("/"):
        return Mirror(url, f"{url}-security")
    files = [Path(name) for pattern in SOURCES for name in sorted(glob(pattern)) if os.access(name, os.R_OK)]
    own = parse_sources("\n".join(file.read_text(errors="replace") for file in files))
    return own or next(filter(None, (parse_sources(read()) for read in _offered)), None)


def offer_sources(read: Callable[[], str]) -> None:
    """Lets this process use the mirror in another system's files. Calls `read` only if no other mirror is known."""
    _offered.append(cache(read))


def find_mirror() -> Mirror:
    """Raises LabError if none is known."""
    if found := search_mirror():
        return found
    raise LabError(
        f"neither this host nor a machine has a mirror for Debian's packages: set {VARIABLE} to the URL of one, which"
        " ends with /debian and has the security updates at /debian-security"
    )
