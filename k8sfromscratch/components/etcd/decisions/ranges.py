"""Answers Range requests, and reuses the encoded keys of earlier responses.

    key index ─► revisions ─► known: their bytes ──────────────┬─► RangeResponse
                          └─► others: database ─► range_field ─┘

The value of a revision never changes, so no write makes an entry wrong. The key index alone decides which revisions a
response contains.
"""

from contextlib import suppress

from k8sfromscratch.common.bounded_cache import BoundedCache
from k8sfromscratch.components.etcd.decisions.responses import join_range_response, range_field, range_response
from k8sfromscratch.components.etcd.mvcc.key_index import Revision
from k8sfromscratch.components.etcd.mvcc.store import MvccStore
from k8sfromscratch.core.protocols.etcd.types import RangeOp

CACHE_BYTES = 1024**2
"""A few percent of an idle member's memory."""
RESPONSE_BYTES_MAX = CACHE_BYTES // 4
"""Larger responses are not kept. One list of a whole cluster would displace all keys that clients read often."""


class RangeEncoder:
    """Encodes the Range responses of one member."""

    def __init__(self) -> None:
        self._fields = BoundedCache[Revision, bytes](CACHE_BYTES)

    def encode(self, store: MvccStore, op: RangeOp, header: bytes) -> bytes:
        """Returns the RangeResponse. Raises Compacted or FutureRevision."""
        if op.keys_only or op.count_only or not op.is_plain:
            return range_response(store.range(op), header)
        if not op.range_end:  # not kept: clients seldom read the same revision of one key again
            kv = store.read_key(op.key, op.revision)
            fields = [range_field(kv)] if kv else []
            return join_range_response(header, fields, len(fields), has_more=False)
        revisions, count = store.find_page(op)
        return join_range_response(header, self._find_fields(store, revisions), count, has_more=len(revisions) < count)

    def _find_fields(self, store: MvccStore, revisions: list[Revision]) -> list[bytes]:
        known = self._fields
        with suppress(KeyError):
            return [known[revision] for revision in revisions]
        missing = [revision for revision in revisions if revision not in known]
        new = dict(zip(missing, map(range_field, store.read_values(missing)), strict=True))
        fields = [known.get(revision) or new[revision] for revision in revisions]
        if sum(map(len, fields)) <= RESPONSE_BYTES_MAX:
            for revision, field in new.items():
                known.put(revision, field, len(field))
        return fields
