"""Two opened copies of a file exclude each other like two processes."""

from pathlib import Path

from k8sfromscratch.linux.file_locks import hold_lock, is_locked, lock_file


def test_an_exclusive_lock_excludes_all_others_until_its_file_is_closed(tmp_path: Path) -> None:
    path = tmp_path / "lock"
    assert not is_locked(path)
    with path.open("w") as other:
        with path.open() as first:
            assert lock_file(first)
            assert is_locked(path)
            assert not lock_file(other, wait=False)
            assert not lock_file(other, is_shared=True, wait=False)
        assert lock_file(other, wait=False)


def test_shared_locks_exclude_only_an_exclusive_one(tmp_path: Path) -> None:
    path = tmp_path / "lock"
    with path.open("w") as first, path.open() as second, path.open() as third:
        assert lock_file(first, is_shared=True, wait=False) and lock_file(second, is_shared=True, wait=False)
        assert not is_locked(path)
        assert not lock_file(third, wait=False)


def test_a_held_lock_ends_with_its_block(tmp_path: Path) -> None:
    path = tmp_path / "lock"
    with path.open("w") as file:
        with hold_lock(file):
            assert is_locked(path)
        assert not is_locked(path)
