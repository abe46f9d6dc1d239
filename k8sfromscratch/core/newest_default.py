"""Selects the default class if several classes are marked as default."""

from collections.abc import Iterable, Sequence

from k8sfromscratch.api.objects import Object, annotations_of


def find_newest_default(classes: Iterable[Object], marks: Sequence[str]) -> Object | None:
    """Returns the newest default class, or None if no class is marked.

    If several have the same age, returns the first by name.

    `marks` are annotations that mark a default class with the value "true".
    """
    marked = [class_ for class_ in classes if any(annotations_of(class_).get(mark) == "true" for mark in marks)]
    marked.sort(key=lambda class_: str(class_["metadata"]["name"]))
    # This sort is stable: classes of the same age stay sorted by name.
    marked.sort(key=lambda class_: str(class_["metadata"].get("creationTimestamp") or ""), reverse=True)
    return marked[0] if marked else None
