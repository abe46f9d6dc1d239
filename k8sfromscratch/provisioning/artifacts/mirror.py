"""Lists the mirrors that may have Debian's packages. `debian.Archive` uses the first one that has a valid signature.

    KFS_DEBIAN_MIRROR, or else: the mirror of this host's apt ─► that of a machine ─► Debian's public mirror

Most mirrors have no security updates, so the server for these is chosen separately.

The first mirror with a valid signature is used. Security updates come from the same URL with the suffix `-security` if
that exists, and otherwise from the first of the other servers.
"""

import os
import re
from collections.abc import Callable, Iterator
from functools import cache
from glob import glob
from pathlib import Path
from typing import NamedTuple

VARIABLE = "KFS_DEBIAN_MIRROR"
SOURCES = ("/etc/apt/sources.list", "/etc/apt/sources.list.d/*.list", "/etc/apt/sources.list.d/*.sources")
PRINT_SOURCES = f"cat {' '.join(SOURCES)} 2>/dev/null; true"
"""A shell command whose output `offer_sources` accepts."""
RELEASES = ("bullseye", "bookworm", "trixie", "forky", "duke", "oldstable", "stable", "testing")
_ENTRY = re.compile(r"^[ \t]*deb[ \t]+(?:\[.*?\][ \t]*)?(\S+)[ \t]+(\S+)", re.MULTILINE)
_offered: list[Callable[[], str]] = []


class Mirror(NamedTuple):
    """The URLs of the main archive and of the security updates."""

    main: str
    security: str


PUBLIC = Mirror("http://deb.debian.org/debian", "http://deb.debian.org/debian-security")
"""Debian's signatures protect the packages, and proxies can cache HTTP."""


def parse_sources(text: str) -> Mirror | None:
    """Returns Debian's mirror in apt's files of both formats, or None if they do not show it clearly.

    Vendors name their repositories after Debian and its releases too. But they have no suites for updates.
    """
    entries = [(url.rstrip("/"), suite) for url, suite in _list_entries(text) if re.match("https?://", url)]

    def list_urls(suite: str) -> list[str]:
        return list(dict.fromkeys(url for url, other in entries if other == suite))

    for release in RELEASES:
        for security in list_urls(f"{release}-security"):
            urls = list_urls(release)
            mains = list_urls(f"{release}-updates") or [url for url in urls if f"{url}-security" == security]
            if mains or len(urls) == 1:
                return Mirror((mains or urls)[0], security)
    return None


def _list_entries(text: str) -> Iterator[tuple[str, str]]:
    """Yields each URL with each of its suites."""
    text = re.sub(r"^#.*\n|#.*", "", text, flags=re.MULTILINE)
    yield from _ENTRY.findall(text)
    for paragraph in re.split(r"\n\s*\n|\n(?=Types:)", text):
        fields = {name.lower(): value.split() for name, value in re.findall(r"^(\w+):(.*)", paragraph, re.MULTILINE)}
        if fields.get("enabled") != ["no"]:
            yield from ((url, suite) for url in fields.get("uris", ()) for suite in fields.get("suites", ()))


def list_main_urls() -> Iterator[str]:
    """A user who names a mirror gets no other one."""
    if url := _read_setting():
        yield url
    else:
        yield from (mirror.main for mirror in _list_known())


def list_security_urls() -> Iterator[str]:
    if url := _read_setting():
        yield f"{url}-security"
    yield from (mirror.security for mirror in _list_known())


def offer_sources(read: Callable[[], str]) -> None:
    """Lets this process use the mirror in another system's files. Calls `read` only if no earlier mirror works."""
    _offered.append(cache(read))


def _read_setting() -> str:
    return os.environ.get(VARIABLE, "").strip().rstrip("/")


def _list_known() -> Iterator[Mirror]:
    for read in (_read_own_sources, *_offered):
        if mirror := parse_sources(read()):
            yield mirror
    yield PUBLIC


def _read_own_sources() -> str:
    files = [Path(name) for pattern in SOURCES for name in sorted(glob(pattern)) if os.access(name, os.R_OK)]
    return "\n\n".join(file.read_text(errors="replace") for file in files)
