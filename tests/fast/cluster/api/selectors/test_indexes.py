"""The indexes find the same objects as a comparison of all selectors with all labels."""

from hypothesis import given, settings
from hypothesis import strategies as st

from k8sfromscratch.api.selectors.indexes import LabelIndex, SelectorIndex
from k8sfromscratch.api.selectors.labels import parse
from tests.support.effort import choose

SELECTORS = st.sampled_from(["", "a=1", "a=1,b=2", "a in (1,2)", "a in (1,2),b=1", "a!=1", "b", "!a,b=1"]).map(parse)
LABELS = st.dictionaries(st.sampled_from("ab"), st.sampled_from("12"))


@settings(max_examples=choose(10, search=50))
@given(st.lists(st.tuples(st.integers(0, 4), st.sampled_from(["", "x", None]), SELECTORS, LABELS), max_size=10))
def test_the_indexes_follow_changes(changes) -> None:
    by_selector, by_labels, present = SelectorIndex[int](), LabelIndex[int](), {}
    for key, scope, selector, labels in changes:
        present[key] = scope, selector, labels
        if scope is None:
            by_selector.remove(key)
            by_labels.remove(key)
            continue
        by_selector.put(key, [scope], [selector])
        by_labels.put(key, scope, labels)
        near = sorted((other, entry) for other, entry in present.items() if entry[0] == scope)
        assert sorted(by_selector.find(scope, labels)) == [other for other, entry in near if entry[1].matches(labels)]
        assert sorted(by_labels.find(scope, selector)) == [other for other, entry in near if selector.matches(entry[2])]
