"""Without a named box, `vagrant up` builds ours, and existing machines keep theirs."""

import json
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.libvirt import box
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.vagrant import hooks, hypervisor
from k8sfromscratch.provisioning.providers.vagrant.provider import VagrantProvider
from k8sfromscratch.provisioning.providers.vagrant.settings import build_settings

Up = Callable[..., dict[str, Any]]


def add_box(state_directory: Path, name: str) -> None:
    folder = state_directory / "boxes" / name / "0/libvirt"
    folder.mkdir(parents=True)
    for file in box.CONTENT:
        (folder / file).write_text(f"{file} of {name}")


def add_machine(directory: Path, box_name: str) -> None:
    folder = directory / "state/machines/master-1/libvirt"
    folder.mkdir(parents=True)
    (folder / "id").write_text("1")
    (folder / "box_meta").write_text(json.dumps({"name": box_name, "version": "0", "provider": "libvirt"}))


@pytest.fixture
def up(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Up:
    """Does what the Vagrantfile does before it starts a machine. Returns its settings."""

    def add(variables: Mapping[str, str], debian: str) -> None:
        add_box(Path(variables["VAGRANT_HOME"]), box.name(debian))

    monkeypatch.setattr(box, "add", add)
    monkeypatch.setattr(hypervisor, "check_libvirt", lambda spec: None)
    monkeypatch.setattr("shutil.which", lambda program, path=None: program)
    monkeypatch.setattr("os.geteuid", lambda: 0)

    def prepare(hypervisor_name: str = "libvirt", **fields: Any) -> dict[str, Any]:
        spec = ClusterSpec(provider="vagrant", workers=0, libvirt_images=str(tmp_path / "images"), **fields)
        variables = {"VAGRANT_DOTFILE_PATH": str(tmp_path / "state")}
        provider = VagrantProvider(spec, StateDirectory(tmp_path / "lab"), variables)
        settings = build_settings(provider, lambda: False)
        hooks.check(provider, hypervisor_name, tmp_path / "home")
        return settings

    return prepare


def test_our_box_is_built_once_and_qemu_can_read_its_kernel(up: Up, tmp_path: Path) -> None:
    assert up()["box"] == box.name()
    settings = up()
    for setting, file in (("kernel", "vmlinuz"), ("initrd", "initrd.img")):
        copy = Path(settings[setting])
        assert copy.parent == tmp_path / "images" and copy.stat().st_mode & 0o004
        assert copy.read_text() == f"{file} of {box.name()}"


def test_a_named_box_is_not_built(up: Up, tmp_path: Path) -> None:
    assert up(box="mine")["box"] == "mine"
    assert not (tmp_path / "home").exists()


def test_a_machine_keeps_the_box_that_an_earlier_release_downloaded(up: Up, tmp_path: Path) -> None:
    add_machine(tmp_path, "debian/bookworm64")
    assert up()["machines"][0]["earlier_box"] == {"box": "debian/bookworm64", "kernel_options": None}
    assert not (tmp_path / "home").exists()


def test_a_machine_keeps_its_kernel_if_the_code_changes(up: Up, tmp_path: Path) -> None:
    earlier = f"{box.PREFIX}000000000000"
    add_box(tmp_path / "home", earlier)
    add_machine(tmp_path, earlier)
    assert Path(up()["machines"][0]["earlier_box"]["kernel"]).read_text() == f"vmlinuz of {earlier}"
    assert not (tmp_path / "home/boxes" / box.name()).exists()


def test_other_hosts_and_users_must_name_a_box(up: Up, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(SpecError, match=r"only with libvirt: .* LAB_BOX"):
        up("virtualbox")
    with pytest.raises(SpecError, match=r"cannot read the default box's kernel: .* LAB_BOX"):
        up(libvirt_uri="qemu+ssh://far/system")
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    with pytest.raises(SpecError, match="sudo vagrant up"):
        up()
