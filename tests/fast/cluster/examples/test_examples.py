"""The list of examples is complete."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[4]
EXAMPLES = sorted(path.name for path in (ROOT / "examples").iterdir() if path.is_dir() and path.name[0] not in "._")
WITH_TESTS = [name for name in EXAMPLES if name not in ("exercises", "tilt")]
"""The other two need a lab. Their tests are in tests/search."""


def test_the_list_of_examples_is_complete() -> None:
    listed = (ROOT / "examples" / "README.md").read_text()
    assert [example for example in EXAMPLES if f"[{example}]({example}/" not in listed] == []


def test_each_example_has_a_test() -> None:
    assert [name for name in WITH_TESTS if not any((ROOT / "examples" / name).glob("test_*.py"))] == []
