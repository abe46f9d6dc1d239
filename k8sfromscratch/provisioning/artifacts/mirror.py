"""Finds the mirror for Debian's packages: KFS_DEBIAN_MIRROR, that of this host's apt, that of a machine or container, or
Debian's public one.
"""

import os
import re
from collections.abc import Callable
from functools import cache
from glob import glob
from pathlib import Path
from typing import NamedTuple

VARIABLE = "KFS_DEBIAN_MIRROR"
SOURCES = (
    "/etc/apt/sources.list",
    "/etc/apt/sources.list.d/*.list",
    "/etc/apt/sources.list.d/*.sources",
    "/etc/apt/mirrors/*.list",
)
PRINT_SOURCES = f"cat {' '.join(SOURCES)} 2>/dev/null; true"
"""A shell command whose output `offer_sources` accepts."""
RELEASES = "bullseye|bookworm|trixie|forky|sid"
_offered: list[Callable[[], str]] = []


class Mirror(NamedTuple):
    """The URLs of the main archive and of the security updates."""

    main: str
    security: str


PUBLIC = Mirror("http://deb.debian.org/debian", "http://deb.debian.org/debian-security")
"""Debian's signatures protect the packages, and proxies can cache HTTP."""


def parse_sources(text: str) -> Mirror | None:
    """Returns Debian's mirror in apt's files of any format, or None.

    Other vendors' repositories can also end with /debian, so one with security updates beside it is preferred, and then
    one for a release of Debian. On Ubuntu, all others belong to such vendors.
    """
    text = re.sub(r"#.*", "", text)
    urls = [url.rstrip("/") for url in re.findall(r"\bhttps?://\S+", text)]
    security = [url for url in urls if url.endswith("/debian-security")]
    candidates = [url for url in urls if re.fullmatch(r"https?://[^/]+/debian", url) or f"{url}-security" in security]
    likely = [url for url in candidates if f"{url}-security" in security]
    likely += [url for url in candidates if re.search(rf"{re.escape(url)}/?\s+(Suites:\s*)?({RELEASES})\b", text)]
    is_ubuntu = not security and any(url.endswith(("/ubuntu", "/ubuntu-ports")) for url in urls)
    main = next(iter(likely if is_ubuntu else likely + candidates), None)
    return Mirror(main, next(iter(security), f"{main}-security")) if main else None


def find_mirror() -> Mirror:
    if url := os.environ.get(VARIABLE, "").rstrip("/"):
        return Mirror(url, f"{url}-security")
    files = [Path(name) for pattern in SOURCES for name in sorted(glob(pattern)) if os.access(name, os.R_OK)]
    own = parse_sources("\n".join(file.read_text(errors="replace") for file in files))
    return own or next(filter(None, (parse_sources(read()) for read in _offered)), PUBLIC)


def offer_sources(read: Callable[[], str]) -> None:
    """Lets this process use the mirror in another system's files. Calls `read` only if no other mirror is known."""
    _offered.append(cache(read))
