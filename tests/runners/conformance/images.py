"""Builds stand-ins for the images of the specs, from upstream's programs and Debian's packages."""

import json
import tempfile
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from k8sfromscratch.provisioning.artifacts import images, oci
from k8sfromscratch.provisioning.artifacts.debian import SUITE, open_archive
from k8sfromscratch.provisioning.artifacts.tree import DIRECTORY, Entry, Tree, make_file, make_link
from k8sfromscratch.provisioning.shell import run
from tests.runners.conformance import nfs

SIDECARS = (
    *("csi-attacher", "csi-node-driver-registrar", "csi-provisioner", "csi-resizer", "csi-snapshotter"),
    "snapshot-controller",
)
"""These are static, and alone in their images."""
SERVERS = ("hostpathplugin", "regression-issue-74839", "sample-apiserver", "sample-device-plugin")
CONSUMERS = {"consumer": "resource-consumer", "consume-cpu/consume-cpu": "consume-cpu"}
"""The programs that cause load for autoscalers, by their paths in the image."""
PROGRAMS = ("agnhost", "coredns", "nfs-provisioner", "nnp", *CONSUMERS.values(), *SERVERS, *SIDECARS)
PACKAGES = (
    *("base-files", "bash", "bind9-dnsutils", "conntrack", "coreutils", "curl", "e2fsprogs", "etcd-server", "grep"),
    *("hostname", "iproute2", "iptables", "libc-bin", "mount", "netbase", "netcat-openbsd", "nginx", "procps", "sed"),
    *("stress", "util-linux"),
)
PATH = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
LINKS = {
    "usr/bin/sh": "bash",
    "usr/bin/nc": "nc.openbsd",
    "usr/sbin/iptables": "iptables-nft",
    "usr/local/bin/etcd": "/usr/bin/etcd",
    "var/run": "/run",
}
TEXTS = {
    "etc/passwd": "root:x:0:0::/root:/bin/sh\nuser-defined-in-image:x:1000:1000::/:/bin/sh\nnobody:x:65534:65534::/:\n",
    "etc/group": (
        "root:x:0:\nuser-defined-in-image:x:1000:\ngroup-defined-in-image:x:50000:user-defined-in-image\n"
        "nogroup:x:65534:\n"
    ),
    "etc/nginx/nginx.conf": "daemon off; events {} http { server { listen 80; root /usr/share/nginx/html; } }\n",
    "usr/share/nginx/html/index.html": "<h1>Welcome to nginx!</h1>\n",
}
BUSYBOX_SHELL = """#!/bin/bash
[ "$*" != "-c env" ] || exec env
exec -a "$0" /bin/busybox "$@"
"""
"""Specs compare the messages of busybox's shell. Others look for variables such as `data-1`, which Debian's build drops."""


@dataclass(frozen=True)
class Image:
    layers: tuple[oci.Layer, ...]
    config: oci.ImageConfig


def build_images(programs: Path, directory: Path) -> dict[str, Image]:
    """Returns the images by the last part of their names. Stores the layers in `directory`, and reuses those that exist."""

    def add_layer(name: str, build: Callable[[], Tree]) -> oci.Layer:
        return oci.ensure_layer(directory / f"{name}.tar.gz", build)

    add_program = partial(_add_program, programs, directory)
    base = add_layer("base", _build_base)
    busybox = add_layer("busybox", _build_busybox)
    pause = Image((add_layer("pause", lambda: _build_own("pause")),), oci.ImageConfig(["/pause"], user="65535:65535"))
    files = add_layer("agnhost-files", lambda: _build_agnhost_files(pause))
    agnhost = (base, add_program("agnhost"), add_program("coredns"), files)
    consumers = [add_program(path, name=name) for path, name in CONSUMERS.items()]
    shell = oci.ImageConfig(cmd=["sh"], env=PATH)
    found = {
        "pause": pause,
        "busybox": Image((busybox,), shell),
        "nonroot": Image((base,), replace(shell, user="1234")),
        "nonewprivs": Image((base, add_program("usr/local/bin/nnp", mode=0o4755)), replace(shell, cmd=["nnp"])),
        "nginx": Image((base,), replace(shell, cmd=["nginx"])),
        "agnhost": Image(agnhost, oci.ImageConfig(["/agnhost"], ["pause"], PATH)),
        "resource-consumer": Image((base, *consumers), oci.ImageConfig(["/consumer"], env=PATH)),
        "nfs": Image((add_layer("nfs", nfs.build_server),), oci.ImageConfig([f"/{nfs.SCRIPT}"], env=PATH)),
        "nfs-provisioner": Image(
            (add_layer("ganesha", nfs.build_ganesha), add_program("nfs-provisioner")),
            oci.ImageConfig(["/nfs-provisioner"], env=PATH),
        ),
    }
    for name in ("distroless-iptables", "etcd", "glibc-dns-testing", "ipc-utils"):
        found[name] = Image((base,), shell)
    for name in SERVERS:
        found[name] = Image((base, add_program(name)), oci.ImageConfig([f"/{name}"], env=PATH))
    found |= build_single_images(programs, directory, SIDECARS)
    for name in ("kitten", "nautilus"):
        pages = oci.ensure_layer(directory / f"{name}.tar.gz", _bind_pages(name))
        found[name] = Image((*agnhost, pages), oci.ImageConfig(["/agnhost"], ["test-webserver"], PATH))
    return found


def build_single_images(programs: Path, directory: Path, names: Iterable[str]) -> dict[str, Image]:
    """Returns images that contain only the static program of their name."""
    return {name: Image((_add_program(programs, directory, name),), oci.ImageConfig([f"/{name}"])) for name in names}


def _add_program(programs: Path, directory: Path, path: str, *, name: str = "", mode: int = 0o755) -> oci.Layer:
    file = programs / (name or Path(path).name)
    return oci.ensure_layer(
        directory / f"{file.name}.tar.gz", lambda: _build_tree({path: make_file(file.read_bytes(), mode)})
    )


def _build_tree(entries: Mapping[str, Entry]) -> Tree:
    tree = Tree()
    for path, entry in entries.items():
        tree.add(path, entry)
    return tree


def _build_own(name: str) -> Tree:
    """Returns the files of one of the project's images."""
    tree, _ = images.build_base(images.load_recipe(images.RECIPES / f"{name}.yaml"), open_archive(SUITE, "amd64"))
    return tree


def _build_busybox() -> Tree:
    tree = _build_own("busybox")
    tree.add("bin/bash", open_archive(SUITE, "amd64").extract(["bash-static"]).entries["usr/bin/bash-static"])
    tree.add("bin/sh", make_file(BUSYBOX_SHELL.encode(), 0o755))
    return tree


def _build_base() -> Tree:
    """Busybox provides the small programs that no package has brought."""
    tree = open_archive(SUITE, "amd64").extract(PACKAGES)
    tree.drop(["usr/share/doc", "usr/share/locale", "usr/share/man", "var/run", "etc/nginx"])
    for path, target in LINKS.items():
        tree.add(path, make_link(target))
    for path, text in TEXTS.items():
        tree.add(path, make_file(text.encode()))
    for path, entry in _build_own("busybox").select(["bin"]).entries.items():
        tree.entries.setdefault(f"usr/{path}", entry)
    return tree


def _build_agnhost_files(pause: Image) -> Tree:
    """`porter` reads the certificate, and `fake-registry-server` serves the image `pause:testing`."""
    entries = {"agnhost-2": make_link("agnhost"), "uploads": DIRECTORY}
    with tempfile.TemporaryDirectory() as folder:
        key, certificate = Path(folder, "localhost.key"), Path(folder, "localhost.crt")
        request = (
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "rsa:2048",
            "-noenc",
            "-subj",
            "/CN=localhost",
            "-days",
            "3650",
        )
        run([*request, "-keyout", key, "-out", certificate])
        entries |= {file.name: make_file(file.read_bytes()) for file in (key, certificate)}
    manifest, *blobs = oci.list_blobs(pause.layers, pause.config)
    entries["var/registry/pause/manifests/testing"] = make_file(manifest.digest.encode())
    for kind, blob in (("manifests", manifest), *(("blobs", blob) for blob in blobs)):
        digest = blob.digest.removeprefix("sha256:")
        entries[f"var/registry/pause/{kind}/sha256/{digest[:2]}/{digest}/data"] = make_file(blob.content)
    return _build_tree(entries)


def _bind_pages(name: str) -> Callable[[], Tree]:
    """The specs read only the picture's name. One also recognizes the image by the name of its system."""
    texts = {"data.json": json.dumps({"image": f"{name}.jpg"}), "etc/os-release": 'NAME="Alpine Linux"\n'}
    return lambda: _build_tree({path: make_file(text.encode()) for path, text in texts.items()})
