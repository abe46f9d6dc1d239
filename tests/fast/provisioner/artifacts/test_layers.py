"""A directory tree that several machines use exists as long as one of them, in any lab."""

from pathlib import Path

import pytest

from k8sfromscratch.provisioning.artifacts import layers


def test_a_used_tree_remains_until_its_machine_is_removed(tmp_path: Path) -> None:
    used, unused, present = (tmp_path / "trees" / name for name in ("used", "unused", "present"))
    for tree in (used, unused, present):
        tree.mkdir(parents=True)
    machine = tmp_path / "machine"
    machine.mkdir()
    layers.mark_used(used, machine)
    layers.mark_used(used, machine)
    layers.prune(tmp_path / "trees", (present,))
    assert (used.exists(), unused.exists(), present.exists()) == (True, False, True)
    machine.rmdir()
    layers.prune(tmp_path / "trees", (present,))
    assert sorted(path.name for path in (tmp_path / "trees").iterdir()) == ["present"]


def test_incomplete_trees_are_removed_and_other_patterns_remain(tmp_path: Path) -> None:
    for name in ("a-3.11-1.new", "a-3.11-2", "a-3.12-1"):
        (tmp_path / name).mkdir()
    layers.prune(tmp_path, (tmp_path / "a-3.11-2",), "*-3.11-*")
    assert sorted(path.name for path in tmp_path.iterdir()) == ["a-3.11-2", "a-3.12-1"]


def test_two_threads_mark_a_tree_for_the_same_user(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    create_link = Path.symlink_to

    def create_after_another_thread(link: Path, target: Path) -> None:
        create_link(link, target)
        create_link(link, target)

    monkeypatch.setattr(Path, "symlink_to", create_after_another_thread)
    layers.mark_used(tmp_path / "tree", tmp_path)
    assert layers.is_used(tmp_path / "tree")
