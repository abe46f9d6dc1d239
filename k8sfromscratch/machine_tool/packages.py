"""Lists our software on a machine, and that of its container images, as package URLs (ECMA-427).

    pkg:pypi/aiohttp@3.12.0
    pkg:deb/debian/libssl3@3.0.17-1?arch=amd64&distro=debian-12&upstream=openssl%403.0.17-1

Security advisories name Debian's source package, which scanners read from `upstream`. Our images have their URLs in the
field `comment` of their configuration; a label would be copied to each container. Other images are not opened.
"""

import json
import re
import subprocess
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import quote, urlencode

from k8sfromscratch.machine_tool import layout, releases
from k8sfromscratch.machine_tool.errors import ToolError

CTR = ("ctr", "--namespace=k8s.io")
WITH_LAYERS = ("docker-registry", "kfs-backup-agent")
"""The services that have a layer of their own."""
TIMEOUT_S = 60
_URL = re.compile(r"pkg:(deb/[a-z]+|pypi|generic)/[\w.%-]+@[\w.%~:-]+(\?\w+=[\w.%~-]+(&\w+=[\w.%~-]+)*)?", re.ASCII)
"""The URLs that this module builds. Any pod can bring an image with another comment."""


class DebianPackage(NamedTuple):
    name: str
    version: str
    architecture: str
    source: str
    source_version: str

    def build_url(self, vendor: str, release: str) -> str:
        """The arguments are ID and VERSION_ID of os-release."""
        source = f"{self.source}@{self.source_version}"
        qualifiers = urlencode({"arch": self.architecture, "distro": f"{vendor}-{release}", "upstream": source})
        return f"{_build_url(f'deb/{vendor}', self.name, self.version)}?{qualifiers}"


def build_project_url(version: str, project_hash: str) -> str:
    return _build_url("generic", "k8sfromscratch", f"{version}+{project_hash}")


def list_wheels(folders: Iterable[Path]) -> list[str]:
    """Returns the URLs for folders with names such as `pydantic_core-2.33.0.dist-info`."""
    parts = (folder.stem.partition("-") for folder in folders)
    return sorted(_build_url("pypi", name.lower().replace("_", "-"), version) for name, _, version in parts)


def _build_url(kind: str, name: str, version: str) -> str:
    return f"pkg:{kind}/{quote(name)}@{quote(version, safe=':')}"


def parse_comment(comment: object) -> list[str]:
    return [word for word in str(comment).split() if _URL.fullmatch(word)]


def read() -> dict[str, Any]:
    """Returns the machine's URLs as `packages`, and `images`, each with `name`, `digest` and `packages`."""
    venv = Path(layout.VENV)
    if (code := releases.read_code(venv)) is None:
        raise ToolError(f"the installation in {venv} is incomplete: run `kfs cluster apply`")
    sites = [*venv.glob("lib/python*/site-packages"), Path(layout.MASTER_PACKAGES)]
    wheels = list_wheels(folder for site in sites for folder in site.glob("*.dist-info"))
    images = read_docker() if Path(layout.UNITS, "cri-dockerd.service").exists() else _read_containerd()
    return {
        "packages": [build_project_url(code["version"], code["identity"].split()[-1]), *wheels, *_list_bundled()],
        "images": [
            {"name": name, "digest": digest, "packages": parse_comment(comment)} for name, digest, comment in images
        ],
    }


def _list_bundled() -> list[str]:
    """Returns the URLs of the packages in the layers that the services use. The system's own are left to its tools."""
    units = "\n".join(file.read_text() for name in WITH_LAYERS for file in Path(layout.UNITS).glob(f"{name}.service"))
    layers = [layout.SYSTEM, layout.RUNTIME, *re.findall(rf"{re.escape(layout.LAYERS)}/[\w-]+", units)]
    urls = (url for layer in layers for url in releases.read_layer(Path(layer))["packages"])
    return sorted(set(filter(_URL.fullmatch, urls)))


def _read_containerd() -> Iterator[tuple[str, str, object]]:
    """An image has further entries with its id and its digest as names. They are used if it has no tag."""
    rows = [line.split()[:3] for line in _run(*CTR, "images", "list").splitlines()[1:]]
    seen = set()
    for name, _, digest in sorted(rows, key=lambda row: (row[0].startswith("sha256:"), "@" in row[0])):
        if "sha256:" not in name or digest not in seen:
            seen.add(digest)
            config = _read_blob(digest).get("config")  # an index for several platforms has no configuration
            yield name, digest, config and _read_blob(config["digest"]).get("comment")


def _read_blob(digest: str) -> dict[str, Any]:
    return dict(json.loads(_run(*CTR, "content", "get", digest)))


def read_docker() -> Iterator[tuple[str, str, object]]:
    """Yields the name, the id and the comment of each image."""
    ids = sorted(set(_run("docker", "images", "--quiet", "--no-trunc").split()))
    if ids:
        for image in json.loads(_run("docker", "image", "inspect", *ids)):
            for name in image["RepoTags"] or image["RepoDigests"] or [image["Id"]]:
                yield name, image["Id"], image.get("Comment")


def _run(*argv: str) -> str:
    try:
        done = subprocess.run(argv, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    except subprocess.TimeoutExpired:
        raise ToolError(f"{argv[0]} does not respond within {TIMEOUT_S} s") from None
    if done.returncode != 0:
        raise ToolError(f"`{' '.join(argv[:4])}` has failed: {done.stderr.strip()}")
    return done.stdout
