"""The list of examples is complete."""

from tests.support.cluster.examples.examples import EXAMPLES, ROOT, WITH_TESTS


def test_the_list_of_examples_is_complete() -> None:
    listed = (ROOT / "examples" / "README.md").read_text()
    assert [example for example in EXAMPLES if f"[{example}]({example}/" not in listed] == []


def test_each_example_has_a_test() -> None:
    assert [name for name in WITH_TESTS if not any((ROOT / "examples" / name).glob("test_*.py"))] == []
