"""Selects objects by the namespace, label selector and field selector of a request."""

from collections.abc import Sequence

from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.registry import NAMESPACES, NODES
from k8sfromscratch.api.selectors import fields, labels
from k8sfromscratch.api.selectors.field_reader import FieldReader
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.long_work import collect, run_sized
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.store.entries import Entry
from k8sfromscratch.components.apiserver.store.listeners import Term


@record
class Selection:
    """The selectors of a request. `namespace` is None for all namespaces."""

    namespace: str | None
    labels: labels.Selector | None
    fields: fields.FieldSelector | None
    read_fields: FieldReader

    @property
    def is_unfiltered(self) -> bool:
        """Whether the request has no selectors, so that all objects of the namespace are selected."""
        return self.labels is None and self.fields is None

    def matches(self, entry: Entry) -> bool:
        """Returns whether the selectors match. `store.scope` limits the namespace."""
        if self.is_unfiltered:
            return True
        entry_labels, entry_fields = entry.selectable(self.read_fields)
        if self.labels is not None and not self.labels.matches(entry_labels):
            return False
        return self.fields is None or self.fields.matches(entry_fields)

    async def select(self, entries: Sequence[Entry]) -> list[Entry]:
        """Returns the matching entries. Other requests run meanwhile."""
        return await collect(entry if self.matches(entry) else None for entry in entries)

    def find_term(self, *, is_converted: bool) -> Term | None:
        """Returns a field and a value that all selected objects have, if possible a rare one.

        A conversion can change all fields except the name and the namespace.
        """
        terms = [term for term in (self.fields.terms if self.fields else ()) if term.equal]
        for term in terms:
            if term.field == "metadata.name" or not (is_converted or term.field == "metadata.namespace"):
                return term.field, term.value
        return None if self.namespace is None else ("metadata.namespace", self.namespace)


async def parse_selection(call: Call) -> Selection:
    """Parses the selectors of a request. Raises BadRequest if one is malformed or contains an unsupported field."""
    served, name = call.served, call.info.name
    label_text, field_text = call.request.arg("labelSelector"), call.info.field_selector
    field_selector = await run_sized(len(field_text), fields.parse, field_text) if field_text else None
    if field_selector is not None:
        unknown = [term.field for term in field_selector.terms if term.field not in served.cache.read_fields.names]
        # Most built-in kinds accept the namespace, even if they are cluster-scoped.
        if not served.resource.namespaced and (served.custom is not None or served.stored in (NAMESPACES, NODES)):
            unknown += [term.field for term in field_selector.terms if term.field == "metadata.namespace"]
        if unknown:
            if set(served.cache.read_fields.names) == {"metadata.name", "metadata.namespace"}:
                raise BadRequest(
                    f'"{unknown[0]}" is not a known field selector: only "metadata.name", "metadata.namespace"'
                )
            raise BadRequest(f"field label not supported: {unknown[0]}")
    if name and call.info.is_watch_path:
        if field_selector is None or not field_selector.terms:
            field_selector = fields.FieldSelector((fields.Term("metadata.name", True, name),))
        elif fields.find_required(field_text, "metadata.name") != name:
            raise BadRequest("fieldSelector metadata.name doesn't match requested name")
    label_selector = await run_sized(len(label_text), labels.parse, label_text) if label_text else None
    return Selection(call.namespace or None, label_selector, field_selector, served.cache.read_fields)
