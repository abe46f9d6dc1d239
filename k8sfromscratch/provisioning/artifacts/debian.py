"""Downloads Debian's packages without apt, so that any host can build images and bundles for any architecture.

    images/keys/*.asc ─signs─► InRelease ─SHA-256─► Packages.xz ─SHA-256─► NAME.deb

This is the chain of trust that apt uses, so neither the mirror nor the network must be trusted. Security updates are
included. The signature also shows which of the mirrors in `mirror` works.
"""

import hashlib
import io
import logging
import lzma
import os
import sys
import threading
import time
from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from email.utils import parsedate_to_datetime
from pathlib import Path
from weakref import WeakValueDictionary

from k8sfromscratch.linux.durable_files import new_file
from k8sfromscratch.machine_tool.packages import DebianPackage
from k8sfromscratch.provisioning.artifacts import signatures
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.artifacts.debian_formats import (
    Fields,
    Index,
    combine,
    describe_package,
    parse_fields,
    unpack,
)
from k8sfromscratch.provisioning.artifacts.mirror import VARIABLE as MIRROR_VARIABLE
from k8sfromscratch.provisioning.artifacts.mirror import list_main_urls, list_security_urls
from k8sfromscratch.provisioning.artifacts.tree import Tree
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.downloads import CONNECTIONS, download
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.long_steps import LongStep, track
from k8sfromscratch.provisioning.parallel import raise_if_canceled
from k8sfromscratch.provisioning.paths import CACHE_DIR, PACKAGE
from k8sfromscratch.provisioning.plan import hide_secrets
from k8sfromscratch.provisioning.shell import attempt

log = logging.getLogger(__name__)

SUITE = "trixie"
"""The release of the node bundle and of our images."""
RELEASES = {"bookworm": "12", "trixie": "13"}
KEYS = PACKAGE / "images" / "keys"
"""Debian's public keys, from its package debian-archive-keyring."""
FILE_BYTES_MAX = 1 << 30
"""Limits the memory for a mirror's response. Our largest package has 32 MB."""


class Archive:
    """The packages of a release (`trixie`) for an architecture (`arm64`). Methods raise ProvisioningError."""

    def __init__(self, suite: str, architecture: str) -> None:
        self.suite = suite
        self.architecture = architecture
        self.date = ""
        """The day of the newest index that it has read, such as `2027-01-02`."""
        self._index: Index | None = None
        self._mirrors: dict[str, str] = {}
        """The URL from which it has read each suite."""
        self._reading = threading.Lock()

    @property
    def index(self) -> Index:
        """In this index, the field `Filename` of each package is a complete URL. Only the first thread reads it."""
        with self._reading:
            if self._index is None:
                with track(f"Reading the list of Debian's packages for {self.architecture}"):
                    self._index = Index(
                        (
                            self._read_suite(self.suite, list_main_urls()),
                            self._read_suite(f"{self.suite}-security", list_security_urls()),
                        )
                    )
            return self._index

    @property
    def sources(self) -> str:
        """The lines of apt's sources.list for the mirrors of `index`, which must have been read."""
        return "".join(f"deb {url} {suite} main\n" for suite, url in self._mirrors.items())

    def list_required(self) -> list[str]:
        """Returns the packages that every Debian system has."""
        return sorted({*self.index.list_with("Essential: yes"), *self.index.list_with("Priority: required")})

    def download(self, names: Iterable[str]) -> list[Path]:
        """Returns the .deb files of the packages and of their dependencies."""
        return self.download_packages(self.index.resolve(names))

    def download_packages(self, packages: Sequence[Fields]) -> list[Path]:
        total_bytes = sum(int(package.get("Size", 0)) for package in packages)
        text = f"Downloading {len(packages)} packages of Debian"
        with track(text, total_bytes) as step, ThreadPoolExecutor(CONNECTIONS) as pool:
            return list(pool.map(lambda fields: _fetch_checked(fields["Filename"], fields["SHA256"], step), packages))

    def extract(self, names: Iterable[str]) -> Tree:
        """Returns the files of the packages and of their dependencies. No maintainer scripts run."""
        packages = self.index.resolve(names)
        files = zip(packages, self.download_packages(packages), strict=True)
        return combine([_unpack_once(package["Package"], file) for package, file in files])

    def list_sources(self, names: Iterable[str], tree: Tree) -> list[DebianPackage]:
        """Returns those of the packages and their dependencies of which the tree has a file."""
        remaining = {entry.package for entry in tree.entries.values()}
        return [describe_package(package) for package in self.index.resolve(names) if package["Package"] in remaining]

    def build_url(self, package: DebianPackage) -> str:
        return package.build_url("debian", RELEASES[self.suite])

    def _read_suite(self, suite: str, mirrors: Iterable[str]) -> str:
        """Returns the list of packages from the first mirror that works. Otherwise raises the error of the first one."""
        errors: dict[str, ProvisioningError] = {}
        for mirror in mirrors:
            if mirror in errors:
                continue
            try:
                text = self._read_packages(mirror, suite)
            except ProvisioningError as error:
                raise_if_canceled()
                errors[mirror] = error
                continue
            if errors:
                log.warning(
                    "%s", hide_secrets(f"Using {mirror} for {suite}, because {', '.join(errors)} cannot serve it")
                )
            self._mirrors[suite] = mirror
            return text
        raise next(iter(errors.values()))

    def _read_packages(self, mirror: str, suite: str) -> str:
        url = f"{mirror}/dists/{suite}"
        release = verify_release(_fetch(f"{url}/InRelease"), suite, url)
        self.date = max(self.date, parsedate_to_datetime(release["Date"]).date().isoformat())
        name = f"main/binary-{self.architecture}/Packages.xz"
        digests = {words[2]: words[0] for words in map(str.split, release["SHA256"].splitlines()) if words}
        if name not in digests:
            raise ProvisioningError(
                f"{url} has no packages for the architecture {self.architecture}", code=Code.MIRROR_OUTDATED
            )
        file = _fetch_index(f"{url}/{name}", digests[name], by_hash=release.get("Acquire-By-Hash") == "yes")
        text = lzma.decompress(file.read_bytes()).decode()
        return text.replace("\nFilename: ", f"\nFilename: {mirror}/")


_archives: dict[tuple[str, str], Archive] = {}
_locks: dict[Path, threading.Lock] = {}
"""Parallel builds need the same packages. One thread downloads each, and one unpacks it."""
_unpacked: WeakValueDictionary[Path, Tree] = WeakValueDictionary()
"""The packages that a running `extract` has unpacked."""


def open_archive(suite: str, architecture: str) -> Archive:
    """Lets the threads of a process share one index, which takes seconds to read."""
    return _archives.setdefault((suite, architecture), Archive(suite, architecture))


def verify_release(signed: bytes, suite: str, url: str) -> Fields:
    """Returns the fields of an InRelease file. Only the signed text is read."""
    program = [sys.executable, "-m", signatures.__name__, *map(str, sorted(KEYS.glob("*.asc")))]
    done = attempt(program, stdin=signed.decode("ascii", "ignore"))
    if done.returncode == signatures.INVALID:
        raise ProvisioningError(
            f"{url}/InRelease has no valid signature of Debian: check {MIRROR_VARIABLE}, the proxy and this host's"
            " clock",
            code=Code.DOWNLOAD_UNTRUSTED,
        )
    if done.returncode != 0:
        raise ProvisioningError(f"cannot check Debian's signature: {done.stderr.strip().rpartition(chr(10))[2]}")
    fields = parse_fields(done.stdout)
    if fields.get("Codename") != suite:
        raise ProvisioningError(
            f"{url}/InRelease describes {fields.get('Codename')}, not {suite}: use another mirror",
            code=Code.DOWNLOAD_UNTRUSTED,
        )
    if "Valid-Until" in fields and parsedate_to_datetime(fields["Valid-Until"]).timestamp() < time.time():
        raise ProvisioningError(
            f"{url}/InRelease expired on {fields['Valid-Until']}: check this host's clock and the mirror",
            code=Code.MIRROR_OUTDATED,
        )
    return fields


def _unpack_once(name: str, file: Path) -> Tree:
    with _locks[file]:
        tree = _unpacked.get(file) or unpack(name, file.read_bytes())
        _unpacked[file] = tree
        return tree


def _fetch_index(url: str, sha256: str, *, by_hash: bool) -> Path:
    """Prefers the copy that is named after its hash, as apt does. Under the usual name, a proxy may have another day's."""
    if by_hash:
        with suppress(ProvisioningError):  # some mirrors omit these copies
            return _fetch_checked(f"{url.rpartition('/')[0]}/by-hash/SHA256/{sha256}", sha256)
    return _fetch_checked(url, sha256)


def _fetch_checked(url: str, sha256: str, step: LongStep | None = None) -> Path:
    """Returns the file from the cache, or downloads it. Several processes may do this at the same time."""
    file = CACHE_DIR / "debian" / f"{sha256[:16]}-{url.rpartition('/')[2]}"
    with _locks.setdefault(file, threading.Lock()):
        if file.exists() and hashlib.sha256(file.read_bytes()).hexdigest() == sha256:
            if step:
                step.done_bytes += file.stat().st_size
            return file
        content = _fetch(url, step)
        if hashlib.sha256(content).hexdigest() != sha256:
            raise ProvisioningError(
                f"{url} differs from the file that Debian signed: the mirror may be updating, so try again later",
                code=Code.DOWNLOAD_UNTRUSTED,
            )
        with cache_lock("debian", CACHE_DIR), new_file(file) as fresh:
            fresh.write_bytes(content)
    return file


def _fetch(url: str, step: LongStep | None = None) -> bytes:
    content = io.BytesIO()
    try:
        download(url, content, step or LongStep(url), FILE_BYTES_MAX)
    except (OSError, ValueError) as error:
        other = (
            f"check the mirror in {MIRROR_VARIABLE}" if os.environ.get(MIRROR_VARIABLE) else f"set {MIRROR_VARIABLE}"
        )
        raise ProvisioningError(
            hide_secrets(
                f"cannot download {url}: {str(error).removesuffix(f' for url: {url}')}: check this host's network and"
                f" http_proxy, {other}, or use a bundle (`kfs cluster bundle`)"
            ),
            code=Code.DOWNLOAD_FAILED,
        ) from error
    return content.getvalue()
