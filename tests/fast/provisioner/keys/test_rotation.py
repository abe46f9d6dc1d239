"""The stages of a rotation, with texts in place of keys."""

from dataclasses import replace
from itertools import combinations, pairwise

import pytest

from k8sfromscratch.core.lifecycle import rotation
from k8sfromscratch.core.lifecycle.keys import (
    EXPOSED,
    PARTS,
    KeySet,
    Rotation,
    archive_lost_keys,
    format_key_set,
    is_outdated,
    join_trusted,
    list_encryption_keys,
    parse_key_set,
)
from k8sfromscratch.provisioning.model.decisions.restored_keys import select_restored_keys

NAMES = [name for names in rotation.FILES.values() for name in names]
OLD = KeySet("a", files={name: f"<old {name}>" for name in (*NAMES, "admin.key", "etcd/peer-a.key", "spec.json")})
TRUSTED = ("ca.crt", "etcd/ca.crt", "front-proxy-ca.crt", "signer-ca.crt", "sa.pub")


def list_stages(keys: KeySet, names: tuple[str, ...], mark: str = "new") -> list[KeySet]:
    parts = rotation.select_parts(names, None)
    stages = [keys, rotation.begin(keys, parts, {name: f"<{mark} {name}>" for name in NAMES})]
    while stages[-1].rotation:
        stages.append(rotation.advance(stages[-1]))
    return stages


@pytest.mark.parametrize("names", [each for size in range(1, 5) for each in combinations(PARTS, size)], ids=",".join)
def test_neighboring_stages_trust_each_other_and_lose_no_key(names: tuple[str, ...]) -> None:
    first = list_stages(OLD, names)
    for before, after in pairwise([*first, *list_stages(first[-1], names, "newer")[1:]]):
        assert is_outdated(before, after) and not is_outdated(after, before)
        assert set(before.files.values()) <= set(after.files.values())
        assert parse_key_set(format_key_set(after)) == after
        for user, verifier in ((before, after), (after, before)):
            assert all(user.files[name] in join_trusted(verifier.files, name) for name in TRUSTED)
            assert list_encryption_keys(user.files)[0] in list_encryption_keys(verifier.files)


def test_the_last_stage_trusts_no_old_key() -> None:
    *_, retire, done = stages = list_stages(OLD, ())
    assert [rotation.list_conditions(each.rotation) for each in stages] == [
        [],
        ["bundles"],
        ["kubelets", "tokens", "secrets"],
        [],
        [],
    ]
    assert [join_trusted(retire.files, name) for name in TRUSTED] == [f"<new {name}>" for name in TRUSTED]
    assert list_encryption_keys(retire.files) == [("<new encryption.name>", "<new encryption.secret>")]
    assert {path for path in done.files if not path.startswith("retired/")} == {*NAMES, "spec.json"}


def test_certificates_need_one_stage() -> None:
    _, switch, done = list_stages(OLD, ("certificates",))
    assert "admin.key" not in switch.files and switch.files["ca.key"] == OLD.files["ca.key"]
    assert done.files["retired/2/etcd/peer-a.key"] == OLD.files["etcd/peer-a.key"]


def test_a_rotation_in_progress_keeps_its_parts() -> None:
    running = Rotation(("encryption",), "trust")
    assert rotation.select_parts((), running) == rotation.select_parts(["encryption"], running) == ("encryption",)
    with pytest.raises(ValueError, match="a rotation of encryption is in progress"):
        rotation.select_parts(["authorities"], running)
    with pytest.raises(ValueError, match="ca cannot be rotated"):
        rotation.select_parts(["ca"], None)


def test_machines_that_would_be_locked_out_are_named() -> None:
    (missing,), (unlisted,) = rotation.find_missing_machines("ab", "a"), rotation.find_unlisted_nodes("ab", "abc")
    assert missing.startswith("b is unreachable") and unlisted.startswith("the node c is not in the list")


def test_a_rotation_outweighs_other_changes_but_not_another_cluster() -> None:
    assert is_outdated(KeySet("a", 0, 9), KeySet("a", 1, 0))
    assert not is_outdated(KeySet("a", files={"ca.key": "1"}), KeySet("b", 1, files={"ca.key": "2"}))
    assert is_outdated(KeySet("lost state", files={"ca.key": "1"}), KeySet("a", 4, files={"ca.key": "1"}))


def test_only_keys_without_a_copy_are_archived() -> None:
    after = {"ca.key": "new", "retired/3/ca.key": "old"}
    merged = archive_lost_keys({"ca.key": "old", "next/ca.key": "unused", "retired/1/a": "a", "spec.json": ""}, after)
    assert sorted(merged.values()) == ["a", "new", "old", "unused"] and merged["retired/1/a"] == "a"
    assert all(path.startswith("retired/") for path in merged.keys() - after.keys())


@pytest.mark.parametrize("text", ["", "[]", "{}", format_key_set(KeySet("a", files={"../a": "a"}))])
def test_damaged_copies_are_rejected(text: str) -> None:
    with pytest.raises(ValueError, match=r"."):
        parse_key_set(text)


@pytest.mark.parametrize("stage", [1, 2, 3])
@pytest.mark.parametrize("names", [(), ("encryption",), ("service-account",)])
def test_no_key_of_a_master_that_left_during_a_rotation_stays_in_use(stage: int, names: tuple[str, ...]) -> None:
    departed = list_stages(OLD, ("encryption",))[stage]
    assert rotation.is_exposed_by(departed.rotation, is_master=True)
    keys = replace(departed, files={**departed.files, EXPOSED: ""})
    parts = names
    while keys.rotation:
        before, parts = keys, rotation.select_next_parts(parts, keys)
        keys = rotation.take_step(keys, parts, lambda _: {name: f"<newer {name}>" for name in NAMES})
        assert list_encryption_keys(keys.files)[0] in list_encryption_keys(before.files)
    used = {keys.files[name] for part in ("encryption", *(names or PARTS)) for name in rotation.FILES[part]}
    assert used.isdisjoint(departed.files.values()) and EXPOSED not in keys.files


def test_a_worker_exposes_only_a_certificate_of_the_new_authority() -> None:
    exposed = [rotation.is_exposed_by(keys.rotation, is_master=False) for keys in list_stages(OLD, ())]
    assert exposed == [False, False, True, True, False]
    assert not rotation.is_exposed_by(Rotation(("encryption",), "switch"), is_master=False)


def test_a_restored_rotation_is_repeated() -> None:
    restored = select_restored_keys(list_stages(OLD, ())[1], [])
    assert restored.rotation and not rotation.find_useful_rotation(restored)
