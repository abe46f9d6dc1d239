"""Authentication in etcd: tokens, revisions, and stored users."""

import asyncio

import pytest
from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.etcd.decisions.auth import READ, WRITE, AuthStore, Caller, Permission
from k8sfromscratch.components.etcd.mvcc.auth_errors import InvalidAuthToken, OldRevision, PermissionDenied
from k8sfromscratch.components.etcd.mvcc.intervals import Interval, covers, merge_intervals
from k8sfromscratch.components.etcd.tokens import TOKENS_MAX, Tokens
from k8sfromscratch.core.protocols.etcd.types import PutOp, RangeOp, TxnOp
from tests.support.faults.virtual import run_virtual


def test_unsupported_token_types_are_rejected() -> None:
    import subprocess
    import sys

    done = subprocess.run(
        [sys.executable, "-m", "k8sfromscratch.components.etcd", "--auth-token", "jwt,pub-key=x"],
        capture_output=True,
        text=True,
    )
    assert done.returncode == 2 and "only simple tokens are supported" in done.stderr


def store_with(*permissions: Permission) -> AuthStore:
    auth = AuthStore()
    auth.user_add("root", b"", no_password=True)
    auth.user_grant_role("root", "root")
    auth.user_add("ann", b"hash", no_password=False)
    auth.role_add("r")
    auth.user_grant_role("ann", "r")
    for permission in permissions:
        auth.role_grant_permission("r", permission)
    auth.enable()
    return auth


def test_request_with_an_old_auth_revision_is_rejected() -> None:
    auth = store_with(Permission(b"a", b"", READ))
    who = Caller("ann", auth.revision)
    auth.check(who, b"a", b"", READ)
    auth.role_revoke_permission("r", b"a", b"")
    with pytest.raises(OldRevision):
        auth.check(who, b"a", b"", READ)
    with pytest.raises(PermissionDenied):
        auth.check(Caller("ann", auth.revision), b"a", b"", READ)


def test_restored_users_and_roles_equal_the_stored_ones() -> None:
    auth = store_with(Permission(b"a", b"c", READ), Permission(b"\0", b"\0", WRITE))
    again = AuthStore()
    again.restore(auth.buckets())
    assert again.buckets() == auth.buckets() and again.enabled and again.revision == auth.revision
    assert again.user("ann").password_hash == b"hash" and again.user("root").no_password


def test_put_with_a_lease_needs_write_permission_for_all_its_keys() -> None:
    auth = store_with(Permission(b"a", b"", WRITE))
    who = Caller("ann", auth.revision)
    auth.check_ops(who, [PutOp(b"a", b"", lease=7)], lambda lease: [b"a"])
    with pytest.raises(PermissionDenied):
        auth.check_ops(who, [PutOp(b"a", b"", lease=7)], lambda lease: [b"a", b"b"])
    with pytest.raises(PermissionDenied):
        auth.check_ops(who, [TxnOp(success=[TxnOp(failure=[RangeOp(b"a")])])], lambda lease: [])


keys = st.sampled_from([b"\0", b"a", b"a\0", b"b", b"c", b"d", b"\xff"])
ranges = st.tuples(keys, st.one_of(st.just(b""), st.just(b"\0"), keys)).map(lambda drawn: Interval.from_range(*drawn))
POINTS = [b"\0", b"a", b"a\0", b"a\0\0", b"b", b"b\0", b"c", b"d", b"\xff", b"\xff\0"]


@given(st.lists(ranges, max_size=6), ranges)
def test_merged_intervals_contain_the_same_keys(intervals: list[Interval], wanted: Interval) -> None:
    def holds(each: Interval, key: bytes) -> bool:
        return each.start <= key and (each.end is None or key < each.end)

    found = merge_intervals(intervals)
    for key in POINTS:
        assert any(holds(each, key) for each in intervals) == any(holds(each, key) for each in found)
    if covers(found, wanted):
        assert all(any(holds(each, key) for each in intervals) for key in POINTS if holds(wanted, key))
    for each in intervals:
        assert covers(found, each) or (each.end is not None and each.start >= each.end)


def test_token_expires_if_it_is_unused_or_its_user_changes() -> None:
    auth = store_with()

    async def scenario(env: Env) -> None:
        tokens = Tokens(env, 300)
        token = tokens.draw()
        tokens.give(token, "ann", auth)
        for _ in range(3):
            await asyncio.sleep(299)
            assert tokens.user(token, auth) == "ann"
        await asyncio.sleep(301)
        with pytest.raises(InvalidAuthToken):
            tokens.user(token, auth)
        tokens.give(token, "ann", auth)
        assert tokens.user(token, auth) == "ann"
        auth.user_change_password("ann", b"other")
        with pytest.raises(InvalidAuthToken):
            tokens.user(token, auth)

    run_virtual(scenario)


def test_number_of_tokens_is_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("k8sfromscratch.components.etcd.tokens.TOKENS_MAX", 3)
    assert TOKENS_MAX > 3
    auth, tokens = store_with(), Tokens(Env(), 300)
    given = [tokens.draw() for _ in range(5)]
    for token in given:
        tokens.give(token, "ann", auth)
    assert len(tokens) == 3
    assert tokens.user(given[-1], auth) == "ann"
    with pytest.raises(InvalidAuthToken):
        tokens.user(given[0], auth)
