"""Rotations of real keys in the control host's directory, and what TLS clients and the preflight make of them."""

import json
import shutil
import ssl
from contextlib import suppress
from datetime import UTC, datetime
from itertools import count
from pathlib import Path

import pytest

from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import (
    TlsFiles,
    client_context,
    reloading_client_context,
    server_context,
)
from k8sfromscratch.components.pki.app import ensure
from k8sfromscratch.components.pki.config import PkiSpec
from k8sfromscratch.core.lifecycle import rotation
from k8sfromscratch.core.lifecycle.keys import AUTHORITIES, PARTS, KeySet, is_outdated, join_trusted
from k8sfromscratch.provisioning.cluster.key_directory import (
    create_successors,
    install_key_set,
    issue_certificates,
    read_key_set,
    record_changes,
    retire_certificate,
)
from k8sfromscratch.provisioning.model.fingerprints import fingerprint_certificates, list_rotated_fingerprints

SPEC = {
    "authorities": [{"name": name, "common_name": common_name} for name, common_name in AUTHORITIES.items()],
    "certificates": [{"name": "api", "authority": "ca", "common_name": "a", "usages": ["server"], "dns_names": ["a"]}],
    "key_pairs": [{"name": "sa", "algorithm": "ec"}],
    "random_keys": [{"name": "encryption"}],
}


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    ensure(tmp_path / "pki", PkiSpec.model_validate(SPEC), datetime.now(UTC))
    (tmp_path / "pki" / "spec.json").write_text(json.dumps(SPEC))
    return tmp_path / "pki"


def advance(directory: Path, stages: int = 1) -> KeySet:
    for _ in range(stages):
        keys = record_changes(directory)
        fresh = {} if keys.rotation else create_successors(keys, datetime.now(UTC))
        install_key_set(directory, rotation.advance(keys) if keys.rotation else rotation.begin(keys, PARTS, fresh))
    return record_changes(directory)


def shake_hands(client: ssl.SSLContext, directory: Path, chain: str = "") -> None:
    served = directory.with_name("served.crt")
    served.write_text((directory / "api.crt").read_text() + chain)
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    server = server_context(TlsFiles(str(served), str(directory / "api.key"))).wrap_bio(up, down, server_side=True)
    connection = client.wrap_bio(down, up, server_hostname="a")
    for side in (connection, server):
        with suppress(ssl.SSLWantReadError):
            side.do_handshake()
    connection.do_handshake()


def test_a_client_that_never_reloads_its_ca_verifies_the_apiserver_after_two_rotations(directory: Path) -> None:
    client = client_context(ca_file=str(directory / "ca.crt"))
    for _ in range(2):
        keys = advance(directory, 4)
        shake_hands(client, directory, keys.files["cross.crt"])
        shake_hands(client_context(ca_file=str(directory / "ca.crt")), directory, keys.files["cross.crt"])
        with pytest.raises(ssl.SSLCertVerificationError):
            shake_hands(client, directory)


def test_our_client_follows_its_ca_file_and_forgets_the_old_ca(directory: Path, tmp_path: Path) -> None:
    old = Path(shutil.copytree(directory, tmp_path / "old"))
    client = reloading_client_context(ca_file=str(directory / "ca.crt"))
    advance(directory, 4)
    shake_hands(client, directory)
    with pytest.raises(ssl.SSLCertVerificationError):
        shake_hands(client, old)
    (directory / "ca.crt").write_text("damaged")
    shake_hands(client, directory)


@pytest.mark.parametrize("stage", range(1, 4))
def test_a_change_that_is_killed_at_any_write_is_complete_or_absent(
    directory: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, stage: int
) -> None:
    before, write = advance(directory, stage), pki.write
    after = rotation.advance(before)
    for limit in count():
        copy, written = Path(shutil.copytree(directory, tmp_path / str(limit))), count()

        def write_or_die(path: Path, data: bytes, mode: int, limit: int = limit, written: count = written) -> None:
            if next(written) == limit or path.name == "api.key":
                raise KeyboardInterrupt
            write(path, data, mode, durable=False)

        with monkeypatch.context() as patch, suppress(KeyboardInterrupt):
            patch.setattr(pki, "write", write_or_die)
            install_key_set(copy, after)
        with monkeypatch.context() as patch:
            patch.setattr(pki, "write", lambda *arguments: write(*arguments, durable=False))
            assert read_key_set(copy) == (after if limit else before)
        if next(written) <= limit:
            break


def test_an_outdated_directory_takes_the_newer_keys_without_new_ones(directory: Path, tmp_path: Path) -> None:
    other = Path(shutil.copytree(directory, tmp_path / "other"))
    newer = advance(directory, 4)
    assert is_outdated(record_changes(other), newer)
    install_key_set(other, newer)
    assert record_changes(other) == newer
    shake_hands(client_context(ca_file=str(directory / "ca.crt")), other)


def test_the_preflight_accepts_the_previous_stage_but_no_retired_key_of_a_master(directory: Path) -> None:
    def is_accepted(machine: KeySet, here: KeySet, name: str) -> bool:
        found = fingerprint_certificates(join_trusted(machine.files, name))
        return found == fingerprint_certificates(here.files[name]) or (name, found) in list_rotated_fingerprints(
            here.files
        )

    stages = [record_changes(directory), *(advance(directory) for _ in range(4))]
    for number in range(1, 5):
        assert all(is_accepted(stages[each], stages[number], "etcd/ca.crt") for each in (number - 1, number))
    assert is_accepted(stages[0], stages[4], "ca.crt") and not is_accepted(stages[0], stages[4], "etcd/ca.crt")
    assert not any(is_accepted(later, stages[0], "ca.crt") for later in stages[1:])


def test_a_later_machine_does_not_get_the_key_of_a_removed_one(directory: Path) -> None:
    old = (directory / "api.key").read_text()
    for _ in range(2):
        retire_certificate(directory, "api.crt")
    issue_certificates(directory)
    files = record_changes(directory).files
    assert files["api.key"] != old and old in files.values()
