"""The stored responses have a limit in bytes."""

from k8sfromscratch.components.dns.metrics import ResponseTally
from k8sfromscratch.components.dns.reuse import STORE_BYTES_MAX, VERSIONS_MAX, ResponseStore, StoredResponse


def test_many_spellings_of_a_large_service_fit_into_the_limit_and_their_hits_are_counted() -> None:
    store, counted, size_bytes = ResponseStore(), list[int](), 1200
    for number in range(2000):
        tally = ResponseTally()
        response = StoredResponse([bytes(size_bytes)], VERSIONS_MAX, bytes, 30, tally, 40, counted.append, hits=1)
        store.put(b"id%d" % number, response, store.generation, record_count=VERSIONS_MAX)
        assert 0 < len(store.entries) * VERSIONS_MAX * size_bytes <= STORE_BYTES_MAX
    store.count()
    assert sum(counted) == 2000
