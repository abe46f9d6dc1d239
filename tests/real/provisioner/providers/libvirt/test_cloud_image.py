"""Cloud images of the user: the data for cloud-init, and images that are rejected before anything is created."""

import hashlib
import io
import json
import subprocess
import threading
from collections.abc import Callable
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path

import jsonschema_rs
import pycdlib
import pytest
import yaml

from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers import keys, seed
from k8sfromscratch.provisioning.providers.libvirt import image as vm_image
from k8sfromscratch.provisioning.providers.spec import ClusterSpec

MAC = "52:54:00:aa:bb:cc"


@pytest.fixture
def spec(state_directory: StateDirectory, needs: Callable[..., None]) -> ClusterSpec:
    needs("ssh-keygen")
    made = ClusterSpec(workers=1)
    keys.ensure(state_directory, {each.name: str(each.address) for each in made.machines})
    return made


@pytest.fixture
def images(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, needs: Callable[..., None]) -> Path:
    """Directory for the images. The cache is next to it."""
    needs("qemu-img")
    monkeypatch.setattr(vm_image, "CACHE_DIR", tmp_path / "cache")
    return tmp_path


def qemu_img(*words: object) -> None:
    subprocess.run(["qemu-img", *map(str, words)], check=True, capture_output=True)


def test_cloud_init_finds_its_files_on_the_labeled_disk(state_directory: StateDirectory, spec: ClusterSpec) -> None:
    said = seed.cloud_init(
        spec,
        state_directory,
        spec.machine("worker-1"),
        MAC,
        name_servers="nameserver 192.0.2.1\nnameserver 192.0.2.2\n",
    )
    disk = pycdlib.PyCdlib()
    disk.open_fp(io.BytesIO(seed.iso(said)))
    assert disk.pvd.volume_identifier.decode().rstrip() == "CIDATA"
    for name, text in said.items():
        for path in ({"rr_path": f"/{name}"}, {"joliet_path": f"/{name}"}):
            found = io.BytesIO()
            disk.get_file_from_iso_fp(found, **path)
            assert found.getvalue().decode() == text
    disk.close()


def test_cloud_init_gets_name_address_and_keys(state_directory: StateDirectory, spec: ClusterSpec) -> None:
    said = seed.cloud_init(spec, state_directory, spec.machine("worker-1"), MAC, name_servers="nameserver 192.0.2.1\n")
    user_data = yaml.safe_load(said["user-data"])
    assert said["user-data"].startswith("#cloud-config\n") and user_data["hostname"] == "worker-1"
    assert user_data["users"] == [
        {"name": "root", "ssh_authorized_keys": [state_directory.ssh_key.with_suffix(".pub").read_text().strip()]}
    ]
    assert user_data["ssh_keys"]["ed25519_private"] == state_directory.locate_host_key("worker-1").read_text()
    assert "10.72.1.11 master-1\n10.72.1.101 worker-1\n" in user_data["write_files"][0]["content"]
    (interface,) = yaml.safe_load(said["network-config"])["ethernets"].values()
    assert interface["match"] == {"macaddress": MAC} and interface["addresses"] == ["10.72.1.101/24"]
    assert interface["routes"] == [{"to": "0.0.0.0/0", "via": "10.72.1.1"}] and interface["nameservers"] == {
        "addresses": ["192.0.2.1"]
    }


def test_the_instance_id_changes_only_with_the_data(state_directory: StateDirectory, spec: ClusterSpec) -> None:
    def instance(of: ClusterSpec) -> str:
        return str(
            json.loads(seed.cloud_init(of, state_directory, of.machine("worker-1"), MAC, name_servers="")["meta-data"])[
                "instance-id"
            ]
        )

    wider = spec.model_copy(update={"workers": 2})
    keys.ensure(state_directory, {each.name: str(each.address) for each in wider.machines})
    assert instance(spec) == instance(spec) != instance(ClusterSpec.model_validate({**spec.model_dump(), "workers": 2}))


@pytest.mark.parametrize("form", ["qcow2", "raw", "vmdk"])
def test_any_disk_image_is_converted_for_the_machines_layers(images: Path, form: str) -> None:
    named = images / f"cloud.{form}"
    qemu_img("create", "-f", form, named, "8M")
    made = vm_image.ensure(str(named), "bookworm")
    described = json.loads(
        subprocess.run(["qemu-img", "info", "--output=json", made.disk], check=True, capture_output=True).stdout
    )
    assert (described["format"], described["virtual-size"], made.kernel) == ("qcow2", 8 << 20, None)
    first = made.disk.stat().st_mtime_ns
    assert vm_image.ensure(str(named), "bookworm").disk.stat().st_mtime_ns == first, "made once"
    qemu_img("create", "-f", form, named, "16M")
    assert vm_image.ensure(str(named), "bookworm").tag != made.tag


def test_a_file_that_is_not_an_image_is_rejected_by_name(images: Path) -> None:
    with pytest.raises(SpecError, match=r"nowhere\.qcow2: No such file"):
        vm_image.ensure(str(images / "nowhere.qcow2"), "bookworm")
    text = images / "page.html"
    text.write_text("<html>404</html>")
    with pytest.raises(SpecError, match=r"page\.html: unknown disk format"):
        vm_image.ensure(str(text), "bookworm")
    below, layer = images / "below.qcow2", images / "layer.qcow2"
    qemu_img("create", "-f", "qcow2", below, "8M")
    qemu_img("create", "-f", "qcow2", "-b", below, "-F", "qcow2", layer)
    with pytest.raises(SpecError, match=r"layer\.qcow2: it needs the backing file .*below\.qcow2"):
        vm_image.ensure(str(layer), "bookworm")


def test_an_image_is_downloaded_once_and_only_with_its_checksum(images: Path) -> None:
    qemu_img("create", "-f", "qcow2", file := images / "cloud.img", "8M")
    checksum = f"sha512:{hashlib.sha512(file.read_bytes()).hexdigest()}"
    with HTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=str(images))) as server:
        threading.Thread(target=server.serve_forever).start()
        url = f"http://127.0.0.1:{server.server_port}/cloud.img"
        try:
            with pytest.raises(SpecError, match=f"it has the checksum {checksum}"):
                vm_image.ensure(url, "bookworm", f"sha512:{'0' * 128}")
            assert list((images / "cache/cloud-image").iterdir()) == []
            image = vm_image.ensure(url, "bookworm", checksum)
        finally:
            server.shutdown()
    assert image.size_bytes == 8 << 20
    assert vm_image.ensure(url, "bookworm", checksum) == image


def test_the_seed_fits_the_schema_of_debians_cloud_init(
    state_directory: StateDirectory, spec: ClusterSpec, needs: Callable[..., None]
) -> None:
    """The package is only unpacked, because it would configure this host at its next start."""
    needs("apt-get")
    subprocess.run(
        "apt-get -qq download cloud-init && dpkg -x cloud-init*.deb .", shell=True, cwd=state_directory.path, check=True
    )
    (schema,) = state_directory.path.glob("usr/**/schema-cloud-config-v1.json")
    user_data = seed.cloud_init(spec, state_directory, spec.machines[0], MAC, name_servers="")["user-data"]
    validator = jsonschema_rs.Draft4Validator(json.loads(schema.read_text()))
    validator.validate(yaml.safe_load(user_data))
    assert not validator.is_valid({"locale": 1})
