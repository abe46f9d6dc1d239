"""Debian's packages are downloaded from a mirror, checked and unpacked without apt, dpkg or root."""

import hashlib
import http.server
import io
import itertools
import json
import tarfile
import threading
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from k8sfromscratch.native_runtime.image_archive import read_images
from k8sfromscratch.provisioning import downloads
from k8sfromscratch.provisioning.artifacts import debian, debian_lock, images
from k8sfromscratch.provisioning.artifacts import mirror as mirrors
from k8sfromscratch.provisioning.artifacts.debian_formats import Index, compare_versions, unpack
from k8sfromscratch.provisioning.artifacts.environment import Environment
from k8sfromscratch.provisioning.artifacts.images import Recipe, build_base
from k8sfromscratch.provisioning.artifacts.tree import Tree
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.artifacts import build_artifacts
from tests.support.provisioner.artifacts.debian import ASCENDING, Mirror, mirror

__all__ = ["mirror"]


def test_an_image_has_the_dependencies_with_security_updates_below_usr(mirror: Mirror) -> None:
    recipe = Recipe(reference="x", packages=["tool"], drop=["usr/share/[!l]*"], directories=["tmp"])
    with tarfile.open(fileobj=io.BytesIO(build_base(recipe, debian.Archive("trixie", "arm64"))[0].pack())) as tar:
        assert {each.name: tar.extractfile(each).read() for each in tar if each.isreg()} == {
            "usr/bin/tool": b"tool",
            "usr/lib/libc.so": b"fixed",
            "usr/share/lua/A": b"upper",
            "usr/share/lua/a": b"lower",
        }
        assert {each.name: each.linkname for each in tar if each.issym()} == {"bin": "usr/bin", "lib": "usr/lib"}
        assert tar.getmember("tmp").mode == 0o1777 and "usr/share/doc" not in tar.getnames()


@pytest.fixture
def environment(mirror: Mirror, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Environment:
    """Lets `images.ensure` build the recipes in `tmp_path`."""
    for name, path in {"RECIPES": ".", "SHIPPED": "shipped", "CACHE_DIR": "cache"}.items():
        monkeypatch.setattr(images, name, tmp_path / path)
    monkeypatch.setattr(images, "open_archive", debian.Archive)
    monkeypatch.setattr(debian_lock, "LOCK", tmp_path / "lock")
    return replace(build_artifacts().environment, architecture="arm64")


def test_an_image_has_a_published_name_only_in_labs(environment: Environment, tmp_path: Path) -> None:
    (tmp_path / "a.yaml").write_text("{reference: a.example/own:1, lab_reference: a.example/known:1, packages: [tool]}")
    debian_lock.LOCK.write_text('{"a": {}}')
    archives = [images.ensure(environment, is_lab=is_lab)[0].archive for is_lab in (False, True)]
    assert [read_images(each, "", "arm64")[0].reference for each in archives] == [
        "a.example/own:1",
        "a.example/known:1",
    ]


def test_a_fix_in_the_lock_gives_a_new_image_that_names_its_packages(
    mirror: Mirror, environment: Environment, tmp_path: Path
) -> None:
    (tmp_path / "a.yaml").write_text("{reference: 'example.org/a:{hash}', packages: [tool], keep: [lib/libc.so]}")

    def build(lowest: str) -> tuple[str, str]:
        debian_lock.LOCK.write_text(json.dumps({"a": {"libc": lowest}}))
        (image,) = images.ensure(environment)
        with tarfile.open(image.archive) as tar:
            config = json.load(tar.extractfile(f"blobs/{image.config_digest.replace(':', '/')}"))
        return image.reference, config["comment"]

    first = build("1")
    with pytest.raises(ProvisioningError, match=naming(Code.MIRROR_OUTDATED, "libc 1+deb12u1", "requires 2")):
        build("2")
    mirror.publish("-security", {"Package: libc\nVersion: 2+b1\nSource: libc (2)": {"lib/libc.so": b"fixed again"}})
    assert build("1") == first
    reference, comment = build("2")
    assert reference != first[0]
    assert comment == "pkg:deb/debian/libc@2%2Bb1?arch=arm64&distro=debian-13&upstream=libc%402"


@pytest.mark.parametrize(
    ("file", "message"),
    [
        ("debian/tool.deb", naming(Code.DOWNLOAD_UNTRUSTED, "tool.deb")),
        ("debian/dists/trixie/main/binary-arm64/Packages.xz", naming(Code.DOWNLOAD_UNTRUSTED, "Packages.xz")),
        ("debian/dists/trixie/InRelease", naming(Code.DOWNLOAD_UNTRUSTED, "InRelease", "signature")),
    ],
)
def test_a_changed_file_is_rejected(mirror: Mirror, file: str, message: str) -> None:
    path = mirror.directory / file
    path.write_bytes(path.read_bytes().replace(b"Codename", b"codename") + b"\n")
    with pytest.raises(ProvisioningError, match=message):
        debian.Archive("trixie", "arm64").extract(["tool"])


def test_releases_that_are_expired_misplaced_or_signed_by_others_are_rejected(mirror: Mirror) -> None:
    def refuse(message: str) -> None:
        with pytest.raises(ProvisioningError, match=message):
            debian.Archive("trixie", "arm64").extract(["tool"])

    mirror.publish("-security", {}, "Valid-Until: Thu, 31 Dec 2020 15:42:51 UTC\n")
    refuse(naming(Code.MIRROR_OUTDATED, "Thu, 31 Dec 2020"))
    security = mirror.directory / "debian-security/dists/trixie-security/InRelease"
    security.write_bytes((mirror.directory / "debian/dists/trixie/InRelease").read_bytes())
    refuse(naming(Code.DOWNLOAD_UNTRUSTED, "trixie, not trixie-security"))
    Mirror(mirror.directory).publish("-security", {})
    refuse(naming(Code.DOWNLOAD_UNTRUSTED, "InRelease", "signature"))
    security.unlink()
    refuse(naming(Code.DOWNLOAD_FAILED, "`kfs cluster bundle`"))


def test_a_mirror_without_security_updates_gets_them_from_the_next_server(mirror: Mirror, caplog) -> None:
    (mirror.directory / "debian-security").rename(mirror.directory / "public-security")
    archive = debian.Archive("trixie", "arm64")
    assert archive.extract(["libc"]).entries["usr/lib/libc.so"].content == b"fixed"
    assert archive.sources.splitlines() == [
        f"deb {mirror.directory.as_uri()}/debian trixie main",
        f"deb {mirror.directory.as_uri()}/public-security trixie-security main",
    ]
    assert "debian-security cannot serve it" in caplog.text


def test_a_mirror_of_apt_that_does_not_work_is_passed_over(mirror: Mirror, monkeypatch: pytest.MonkeyPatch) -> None:
    for suffix in ("", "-security"):
        (mirror.directory / f"debian{suffix}").rename(mirror.directory / f"public{suffix}")
    with pytest.raises(ProvisioningError, match=naming(Code.DOWNLOAD_FAILED, "/debian/dists")):
        debian.Archive("trixie", "arm64").extract(["tool"])  # the user has named this mirror
    gone = (mirror.directory / "gone").as_uri()
    monkeypatch.delenv("KFS_DEBIAN_MIRROR")
    monkeypatch.setattr(mirrors, "parse_sources", lambda _: mirrors.Mirror(gone, gone))
    assert "usr/bin/tool" in debian.Archive("trixie", "arm64").extract(["tool"]).entries


def test_a_damaged_file_in_the_cache_is_downloaded_again(mirror: Mirror) -> None:
    (file,) = debian.Archive("trixie", "arm64").download(["libc"])
    file.write_bytes(b"")
    assert debian.Archive("trixie", "arm64").extract(["libc"]).entries["usr/lib/libc.so"].content == b"fixed"


@pytest.mark.parametrize("has_copies", [True, False])
def test_the_list_of_packages_is_found_by_its_hash(mirror: Mirror, has_copies: bool) -> None:
    mirror.publish("-security", {"Package: libc\nVersion: 2": {"lib/libc.so": b"new"}}, "Acquire-By-Hash: yes\n")
    usual = mirror.directory / "debian-security/dists/trixie-security/main/binary-arm64/Packages.xz"
    if has_copies:
        (usual.parent / "by-hash/SHA256").mkdir(parents=True)
        usual.rename(usual.parent / "by-hash/SHA256" / hashlib.sha256(usual.read_bytes()).hexdigest())
        usual.write_bytes(b"of another day")
    assert debian.Archive("trixie", "arm64").extract(["libc"]).entries["usr/lib/libc.so"].content == b"new"


def test_downloads_share_their_connections(mirror: Mirror, monkeypatch: pytest.MonkeyPatch) -> None:
    ports = []

    class Files(http.server.SimpleHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def log_message(self, *_: object) -> None:
            ports.append(self.client_address[1])

    monkeypatch.setattr(debian, "CONNECTIONS", 1)
    downloads.open_session.cache_clear()
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), partial(Files, directory=str(mirror.directory))) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            monkeypatch.setenv("KFS_DEBIAN_MIRROR", f"http://127.0.0.1:{server.server_port}/debian")
            assert "usr/bin/tool" in debian.Archive("trixie", "arm64").extract(["tool"]).entries
            assert len(ports) >= 6 and len(set(ports)) == 1
            with pytest.raises(ProvisioningError, match=naming(Code.DOWNLOAD_FAILED, "404")):
                debian.Archive("bookworm", "arm64").extract(["tool"])
        finally:
            downloads.open_session().close()
            downloads.open_session.cache_clear()
            server.shutdown()


def test_parallel_builds_unpack_a_package_once_and_keep_no_memory(
    mirror: Mirror, monkeypatch: pytest.MonkeyPatch
) -> None:
    archive = debian.Archive("trixie", "arm64")
    unpacked = []

    def unpack_during_another_build(name: str, deb: bytes) -> Tree:
        unpacked.append(name)
        if name == "tool":
            archive.extract(["libc"]).drop(["usr"])
        return unpack(name, deb)

    monkeypatch.setattr(debian, "unpack", unpack_during_another_build)
    assert archive.extract(["tool"]).entries["usr/lib/libc.so"].content == b"fixed"
    assert unpacked.count("libc") == 1
    archive.extract(["libc"])
    assert unpacked.count("libc") == 2


def test_dependencies_prefer_packages_that_are_needed_anyway() -> None:
    index = Index(
        [
            "Package: a\nVersion: 1\nPre-Depends: awk\nDepends: big | small,\n b:any, old (<< 1) | new\n\n"
            "Package: b\nVersion: 1\nDepends: small, a\n\nPackage: mawk\nVersion: 1\nProvides: awk\n\n"
            "Package: broken\nVersion: 1\nDepends: gone\n\n"
            + "".join(f"Package: {name}\nVersion: 1\n\n" for name in ("big", "small", "old", "new"))
        ]
    )
    assert [each["Package"] for each in index.resolve(["a"])] == ["a", "b", "mawk", "new", "small"]
    with pytest.raises(ProvisioningError, match=naming(Code.MIRROR_OUTDATED, "gone", "broken")):
        index.resolve(["broken"])


def test_versions_have_debians_order() -> None:
    for earlier, later in itertools.combinations(ASCENDING, 2):
        assert (compare_versions(earlier, later), compare_versions(later, earlier)) == (-1, 1), (earlier, later)
    assert compare_versions("0:1.00-0", "1.0") == 0
