"""At each step of a change, the control host's keys are private, locked and on the disk, and none of them is lost."""

import base64
import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

import pytest

from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.pki.app import ensure
from k8sfromscratch.components.pki.config import PkiSpec
from k8sfromscratch.core.lifecycle.keys import ENCRYPTION_KEY, MACHINES, KeySet, format_key_set
from k8sfromscratch.core.lifecycle.renewal import find_certificate
from k8sfromscratch.provisioning.cluster import key_directory as keys
from k8sfromscratch.provisioning.cluster.key_store import KeyStore
from k8sfromscratch.provisioning.cluster.report import Report
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError, StepFailed
from k8sfromscratch.provisioning.files import File, render
from k8sfromscratch.provisioning.permissions import ensure_private_directory, make_private, write_private
from tests.support.checks.error_codes import naming
from tests.support.folder_machine.folder import Broken, Folder, Killed

SPEC = json.dumps(
    {
        "authorities": [{"name": "ca", "common_name": "ca"}],
        "certificates": [{"name": "admin", "authority": "ca", "common_name": "admin", "usages": ["client"]}],
        "key_pairs": [{"name": "sa", "algorithm": "ec"}],
        "random_keys": [{"name": "encryption"}],
    }
)
PKI = "/pki"
SECRETS = ("ca.key", "admin.key", "sa.key", ENCRYPTION_KEY)


@pytest.fixture
def host(tmp_path: Path) -> Iterator[Folder]:
    folder = Folder(tmp_path / "host")
    with folder.following_python():
        yield folder


@pytest.fixture
def store(host: Folder) -> KeyStore:
    KeyStore(host / PKI, Report(), "real").ensure(SPEC)
    return KeyStore(host / PKI, Report(), "real")


@pytest.fixture
def other_keys(host: Folder) -> KeySet:
    """Keys of the same cluster, of which the control host has none."""
    return replace(KeyStore(host / "/other", Report(), "real").ensure(SPEC), step=1)


@contextmanager
def keeping_keys(host: Folder) -> Iterator[None]:
    """Checks at each step that the present keys are in files that are private and synced."""
    present = {host.read(f"{PKI}/{name}") for name in SECRETS} - {None}

    def check(step: str) -> None:
        files = {path: text for path, text in host.read_tree(PKI).items() if not path.endswith((".crt", ".pub"))}
        named = {path: text for path, text in files.items() if "/." not in path}
        assert present <= set(named.values()), step
        assert all(map(host.has_synced_content, named)), step
        assert all(host.has_private_files(path) for path in files if ".crt." not in path and ".pub." not in path), step

    with host.watching(check):
        yield
    check("the end")
    assert (host / PKI).stat().st_mode & 0o777 == 0o700


WRITERS: dict[str, Callable[[Path], None]] = {
    "write_private": lambda file: write_private(file, "new"),
    "pki.write": lambda file: pki.write(file, b"new", pki.KEY_MODE),
    "File": lambda file: File(str(file), "new").write_on_control_host(),
}


@pytest.mark.parametrize("writer", WRITERS)
def test_a_file_is_replaced_at_once_by_a_private_and_synced_one(host: Folder, writer: str) -> None:
    file = host.write("/key", "old", 0o600)
    host.sync_all()
    with (
        host.revealing_nothing(),
        host.always(lambda: host.read("/key") in ("old", "new") and host.has_synced_content("/key")),
    ):
        WRITERS[writer](file)
    assert host.read_tree() == {"/key": "new"}


def test_a_directory_becomes_private_also_behind_a_link(host: Folder) -> None:
    shared = host.make_directory("/shared")
    (host / "/link").symlink_to(shared)
    make_private([host / "/link", host / "/missing"])
    assert shared.stat().st_mode & 0o777 == 0o755
    ensure_private_directory(host / "/link")
    assert shared.stat().st_mode & 0o777 == 0o700


def test_new_keys_are_never_readable(host: Folder) -> None:
    with keeping_keys(host), host.revealing_nothing():
        store = KeyStore(host / PKI, Report(), "real")
        created = store.ensure(SPEC)
        recorded = store.record({MACHINES: "{}"})
    assert recorded.revision > created.revision and store.read() == recorded
    assert store.record({MACHINES: "{}"}) == recorded


def test_a_deployment_repairs_wide_permissions_and_replaces_no_key(host: Folder, store: KeyStore) -> None:
    before = store.read()
    for path in (PKI, *host.read_tree(PKI)):
        (host / path).chmod(0o755)
    assert store.ensure(SPEC) == before
    assert host.has_private_files(PKI, ".crt", ".pub") and host.list_readable() == set()


@pytest.mark.parametrize("use", ["copy", "empty"])
def test_a_dry_run_changes_no_key_and_leaves_no_copy(
    host: Folder, store: KeyStore, other_keys: KeySet, use: str
) -> None:
    before = host.read_tree()
    dry = KeyStore(store.directory, Report(), use)
    with host.revealing_nothing():
        assert dry.read() == (store.read() if use == "copy" else None)
        dry.replace(other_keys)
        dry.record({MACHINES: "{}"})
    del dry
    assert host.read_tree() == before


def test_replaced_keys_remain_at_each_step(host: Folder, store: KeyStore, other_keys: KeySet) -> None:
    assert store.ensure(SPEC).step == 0
    with keeping_keys(host):
        store.replace(other_keys)
    assert other_keys.files.items() <= store.ensure(SPEC).files.items()
    assert not (host / PKI / keys.JOURNAL).exists()


def test_installed_keys_get_a_private_directory(host: Folder, other_keys: KeySet) -> None:
    host.make_directory(PKI)
    with keeping_keys(host), host.revealing_nothing():
        keys.install_key_set(host / PKI, other_keys)
    assert (host / PKI / "admin.crt").exists()


def test_only_one_process_changes_the_keys(host: Folder, store: KeyStore, other_keys: KeySet) -> None:
    def require_lock(step: str) -> None:
        assert host.is_locked(PKI), step

    host.write(f"{PKI}/{keys.JOURNAL}", format_key_set(store.read()), 0o600)
    with host.watching(require_lock):
        keys.read_key_set(store.directory)
        keys.install_key_set(store.directory, other_keys)
        keys.record_changes(store.directory)


def test_a_deployment_completes_a_killed_change_before_it_creates_keys(
    host: Folder, store: KeyStore, other_keys: KeySet
) -> None:
    old = store.read()
    for interruption in host.interrupt(partial(store.replace, other_keys), Killed, (f"replace {PKI}/.ca.", "unlink")):
        found = KeyStore(store.directory, Report(), "real").ensure(SPEC)
        assert all(found.files[name] == other_keys.files[name] for name in SECRETS), interruption.step
        assert all(old.files[name] in found.files.values() for name in SECRETS), interruption.step


def test_the_key_of_a_removed_machine_is_archived_before_it_is_deleted(host: Folder, store: KeyStore) -> None:
    with keeping_keys(host):
        keys.retire_certificate(store.directory, "admin.crt")
    assert not (host / PKI / "admin.key").exists() and not (host / PKI / "admin.crt").exists()


@pytest.mark.parametrize("name", [keys.STATE, keys.JOURNAL])
def test_a_damaged_record_stops_the_run(host: Folder, store: KeyStore, name: str) -> None:
    host.write(f"{PKI}/{name}", "{")
    before = host.read_tree()
    with pytest.raises(StepFailed, match=naming(Code.KEYS_DAMAGED)):
        store.ensure(SPEC)
    assert host.read_tree() == before


def test_a_failed_write_stops_the_run(host: Folder, store: KeyStore) -> None:
    for interruption in host.interrupt(partial(store.record, {MACHINES: "{}"}), Broken):
        assert isinstance(interruption.error, StepFailed), interruption.step


def test_a_directory_without_a_ca_has_no_keys_to_send(host: Folder, store: KeyStore) -> None:
    (host / PKI / "ca.crt").unlink()
    assert store.read() is None
    with pytest.raises(ProvisioningError, match=naming(Code.KEYS_MISSING)):
        keys.record_changes(store.directory)


@pytest.mark.parametrize("is_own", [True, False])
def test_a_kubeconfig_is_renewed_privately_and_only_by_its_own_ca(host: Folder, is_own: bool) -> None:
    for name in (PKI, "/other"):
        ensure(host / name, PkiSpec.model_validate_json(SPEC), datetime.now(UTC) - timedelta(days=360))
    host.write(f"{PKI}/spec.json", SPEC)
    held = (host / (PKI if is_own else "/other") / "admin.crt").read_bytes()
    values = {"clusters": {"a": "url"}, "ca": "", "user": "admin", "key": "key"}
    text = render("kubeconfig.j2", certificate=base64.b64encode(held).decode(), **values)
    kubeconfig = host.write("/admin.conf", text, 0o600)
    with host.revealing_nothing():
        keys.renew_kubeconfig(kubeconfig, host / PKI)
    assert (find_certificate(kubeconfig.read_text()) != find_certificate(text)) == is_own


def test_each_rotation_creates_other_keys_with_other_names(store: KeyStore, monkeypatch: pytest.MonkeyPatch) -> None:
    make_key = pki.make_key
    monkeypatch.setattr(pki, "make_key", lambda *_: make_key())  # a key of RSA is slow to create
    present = store.read()
    first = keys.create_successors(present, datetime.now(UTC))
    second = keys.create_successors(replace(present, step=4), datetime.now(UTC))
    assert set(first.values()).isdisjoint(second.values())


@pytest.mark.parametrize(("name", "is_lost"), [("ca.key", False), ("sa.key", False), ("sa.key", True)])
def test_a_lost_or_foreign_key_stops_the_run(host: Folder, store: KeyStore, name: str, is_lost: bool) -> None:
    (host / PKI / name).unlink()
    if not is_lost:
        host.write(f"{PKI}/{name}", host.read(f"{PKI}/admin.key"), 0o600)
    before = host.read_tree()
    with pytest.raises(StepFailed, match="from a backup"):
        store.ensure(SPEC)
    assert host.read_tree() == before
