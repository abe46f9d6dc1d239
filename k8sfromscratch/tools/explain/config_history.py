"""Explains a workload with a configuration history, and compares the values of its revisions for `kfs history`."""

import difflib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import CONFIG_MAPS
from k8sfromscratch.components.controller_manager.decisions.workloads.config_history import (
    COPY_FAILED,
    SOURCE_MISSING,
    is_settled,
    read_number,
    read_template,
)
from k8sfromscratch.core import objects
from k8sfromscratch.core.pods.config_copies import Source, read_copies
from k8sfromscratch.tools.explain.object_history import MISSING, Change, format_briefly
from k8sfromscratch.tools.explain.types import Explanation, Snapshot, as_sentence

Copies = Mapping[Source, Object]
"""The copies that the user may read, by their kind and their own name."""


def explain_held(workload: Object, snapshot: Snapshot) -> Explanation | None:
    """Explains why the template of a workload is not rolled out yet. Returns None if it is."""
    if is_settled(workload):
        return None
    subject = f"{workload['kind']} {objects.name(workload)} is not rolled out"
    event = next(snapshot.events(workload, SOURCE_MISSING, COPY_FAILED), None)
    if event is None:
        cause = f"{subject} yet, because its ConfigMaps and Secrets are being copied."
        return Explanation(cause, "Wait for some seconds, then check kube-controller-manager.")
    is_missing = event["reason"] == SOURCE_MISSING
    remedy = (
        "Create it, or mark its references as optional." if is_missing else "Leave room for a copy in each revision."
    )
    return Explanation(f"{subject}, because {as_sentence(event.get('message') or '')}", remedy)


def mention_copies(workload: Object, explanation: Explanation) -> Explanation:
    """Adds the originals of the copies to a problem, because the messages of kubelets name only the copies."""
    copies = read_copies(read_template(workload))
    if not copies or not explanation.remedy:
        return explanation
    target = f"{workload['kind'].lower()}/{objects.name(workload)}"
    details = (
        *(f"{copy} is an immutable copy of {source}." for source, copy in copies.items()),
        f"`kfs history {target}` shows the changed values, and `kubectl rollout undo {target}` restores the old ones.",
    )
    return replace(explanation, details=(*explanation.details, *details))


def format_revisions(revisions: Sequence[Object], copies: Copies) -> Iterator[str]:
    """Yields the changes of the values in each revision, the latest first. Values of Secrets never appear."""
    ordered = sorted(revisions, key=read_number, reverse=True)
    for revision, earlier in zip(ordered, [*ordered[1:], None], strict=False):
        yield f"rollout revision {read_number(revision)}"
        new, old = (read_copies(read_template(each)) if each is not None else {} for each in (revision, earlier))
        lines = [line for source in sorted({*old, *new}) for line in _compare(source, old, new, copies)]
        yield from (f"  {line}" for line in lines or ["the same values" if new else "no copies"])


def _compare(source: Source, old: Mapping[Source, str], new: Mapping[Source, str], copies: Copies) -> Iterator[str]:
    if source not in new:
        yield f"{source}: no copy any more"
    elif source not in old:
        yield f"{source}: copied to {new[source]}"
    elif old[source] != new[source]:
        before, after = (copies.get(Source(source.kind, names[source])) for names in (old, new))
        if before is None or after is None:
            yield f"{source}: changed; a copy is deleted, or you may not read it"
            return
        for field in ("data", "binaryData"):
            is_shown = source.kind == CONFIG_MAPS.kind and field == "data"
            values, changed = before.get(field) or {}, after.get(field) or {}
            for key in sorted({*values, *changed}):
                if values.get(key) != changed.get(key):
                    change = Change((key,), values.get(key, MISSING), changed.get(key, MISSING))
                    yield from _format_change(source, change, is_shown)


def _format_change(source: Source, change: Change, is_shown: bool) -> Iterator[str]:
    """Yields one line, and for a text of several lines also those that differ."""
    if not is_shown:
        yield f"{source}: {change.format(lambda value: '***')}"
    elif MISSING in (change.old, change.new) or "\n" not in change.old.strip() + change.new.strip():
        yield f"{source}: {change.format(format_briefly)}"
    else:
        yield f"{source}: {change.path[0]}:"
        lines = difflib.unified_diff(change.old.splitlines(), change.new.splitlines(), n=0, lineterm="")
        yield from (f"  {line}" for line in list(lines)[2:] if not line.startswith("@@"))
