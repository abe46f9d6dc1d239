"""DNS messages, compared with dnspython, and the zone, compared with the specification of Kubernetes' service
discovery.
"""

import ipaddress
from contextlib import suppress
from dataclasses import replace

import dns.edns
import dns.flags
import dns.message
import dns.rcode
import dns.rdatatype
import dns.rrset
import pytest
from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.api.selectors.labels import parse as parse_selector
from k8sfromscratch.components.dns.decisions.zone import SRV_RECORDS_MAX, ClusterObjects, Zone, ZoneSettings
from k8sfromscratch.core.protocols.dns import encoded
from k8sfromscratch.core.protocols.dns import message as ours
from k8sfromscratch.core.protocols.dns.names import parse_zones
from k8sfromscratch.core.protocols.dns.records import A, FormatError, ResourceRecord

SERVICES = {
    ("default", "web"): {
        "metadata": {"namespace": "default", "name": "web"},
        "spec": {
            "clusterIP": "10.96.0.10",
            "clusterIPs": ["10.96.0.10", "fd00:96::a"],
            "ports": [{"name": "http", "port": 80, "protocol": "TCP"}],
        },
    },
    ("default", "db"): {
        "metadata": {"namespace": "default", "name": "db"},
        "spec": {"clusterIP": "None", "ports": [{"name": "sql", "port": 5432}]},
    },
    ("default", "empty"): {"metadata": {"namespace": "default", "name": "empty"}, "spec": {"clusterIP": "None"}},
    ("default", "ext"): {
        "metadata": {"namespace": "default", "name": "ext"},
        "spec": {"type": "ExternalName", "externalName": "Www.Example.org"},
    },
    ("default", "address"): {
        "metadata": {"namespace": "default", "name": "address"},
        "spec": {"type": "ExternalName", "externalName": "192.0.2.1"},
    },
}
SLICES = {
    ("default", "db"): [
        {
            "metadata": {"namespace": "default", "labels": {"kubernetes.io/service-name": "db"}},
            "ports": [{"name": "sql", "port": 5432, "protocol": "TCP"}],
            "endpoints": [
                {"addresses": ["10.244.1.5"], "hostname": "db-0", "conditions": {"ready": True}},
                {"addresses": ["10.244.2.6"], "conditions": {"ready": True}},
                {"addresses": ["10.244.2.7"], "conditions": {"ready": False}},
            ],
        },
        {
            "metadata": {"namespace": "default", "labels": {"kubernetes.io/service-name": "db"}},
            "ports": [{"name": "sql", "port": 5432, "protocol": "TCP"}, {"name": "too-high", "port": 70000}],
            "endpoints": [{"addresses": ["fd00:244::"], "targetRef": {"kind": "Pod", "name": "db-x"}}],
        },
    ]
}

OBJECTS = ClusterObjects(
    service=lambda namespace, name: SERVICES.get((namespace, name)),
    slices=lambda namespace, name: SLICES.get((namespace, name), []),
    namespace=lambda namespace: {"metadata": {"name": namespace}} if namespace == "default" else None,
    services_of_address=lambda address: [s for s in SERVICES.values() if address in s["spec"].get("clusterIPs", ())],
    slices_of_address=lambda address: [
        s for group in SLICES.values() for s in group if any(address in e["addresses"] for e in s["endpoints"])
    ],
    pods_of_address=lambda address: [{"metadata": {"namespace": "default"}}] if address == "10.244.1.5" else [],
)
SETTINGS = ZoneSettings(
    zones=(("cluster", "local"), ("in-addr", "arpa"), ("ip6", "arpa")),
    pods="insecure",
    falls_through=(("in-addr", "arpa"), ("ip6", "arpa")),
)
ZONE = Zone(SETTINGS, OBJECTS)


def ask(name: str, kind: str, *, size: int = 1232, zone: Zone = ZONE) -> dns.message.Message:
    packet = dns.message.make_query(name, kind, use_edns=0, payload=size).to_wire()
    query = ours.parse_query(packet)
    answer = zone.answer(query)
    assert answer is not None, f"{name} is not the cluster's"
    return dns.message.from_wire(encoded.build_answer(query, answer, query.udp_size_bytes))


def texts(message: dns.message.Message) -> list[str]:
    return sorted(item.to_text() for rrset in message.answer for item in rrset)


@pytest.mark.parametrize(
    ("name", "kind", "expected"),
    [
        ("web.default.svc.cluster.local", "A", ["10.96.0.10"]),
        ("WEB.Default.svc.CLUSTER.local", "A", ["10.96.0.10"]),
        ("web.default.svc.cluster.local", "AAAA", ["fd00:96::a"]),
        ("web.default.svc.cluster.local", "MX", []),
        ("_http._tcp.web.default.svc.cluster.local", "SRV", ["0 100 80 web.default.svc.cluster.local."]),
        ("_http._tcp.web.default.svc.cluster.local", "A", ["10.96.0.10"]),
        ("db.default.svc.cluster.local", "A", ["10.244.1.5", "10.244.2.6"]),
        ("_sql._tcp.db.default.svc.cluster.local", "A", ["10.244.1.5", "10.244.2.6"]),
        ("db-0.db.default.svc.cluster.local", "SRV", ["0 100 5432 db-0.db.default.svc.cluster.local."]),
        ("db-0.db.default.svc.cluster.local", "A", ["10.244.1.5"]),
        ("10-244-2-6.db.default.svc.cluster.local", "A", ["10.244.2.6"]),
        (
            "_sql._tcp.db.default.svc.cluster.local",
            "SRV",
            [
                "0 33 5432 10-244-2-6.db.default.svc.cluster.local.",
                "0 33 5432 db-0.db.default.svc.cluster.local.",
                "0 33 5432 fd00-244--0.db.default.svc.cluster.local.",
            ],
        ),
        ("ext.default.svc.cluster.local", "A", ["www.example.org."]),
        ("10-244-9-9.default.pod.cluster.local", "A", ["10.244.9.9"]),
        ("fd00-244--9.default.pod.cluster.local", "AAAA", ["fd00:244::9"]),
        ("dns-version.cluster.local", "TXT", ['"1.1.0"']),
        ("fd00-10-244--7.default.pod.cluster.local", "AAAA", ["fd00:10:244::7"]),
        ("10.0.96.10.in-addr.arpa", "PTR", ["web.default.svc.cluster.local."]),
        ("5.1.244.10.in-addr.arpa", "PTR", ["db-0.db.default.svc.cluster.local."]),
        (ipaddress.ip_address("fd00:96::a").reverse_pointer, "PTR", ["web.default.svc.cluster.local."]),
        ("default.svc.cluster.local", "A", []),
    ],
)
def test_records_of_existing_names(name: str, kind: str, expected: list[str]) -> None:
    message = ask(name, kind)
    assert message.rcode() == dns.rcode.NOERROR
    assert texts(message) == sorted(expected)
    assert message.flags & dns.flags.AA
    if not expected:
        assert [rrset.rdtype for rrset in message.authority] == [dns.rdatatype.SOA]


@pytest.mark.parametrize(
    "name",
    [
        "no.default.svc.cluster.local",
        "web.other.svc.cluster.local",
        "other.svc.cluster.local",
        "empty.default.svc.cluster.local",
        "a.b.c.web.default.svc.cluster.local",
        "_no._tcp.web.default.svc.cluster.local",
        "10-244-9-9.other.pod.cluster.local",
        "10-244-9.default.pod.cluster.local",
        "address.default.svc.cluster.local",
        "nothing.cluster.local",
    ],
)
def test_missing_names(name: str) -> None:
    message = ask(name, "A")
    assert message.rcode() == dns.rcode.NXDOMAIN
    assert [rrset.rdtype for rrset in message.authority] == [dns.rdatatype.SOA]


def test_a_port_with_an_impossible_number_has_no_record() -> None:
    assert ask("_too-high._tcp.db.default.svc.cluster.local", "SRV").rcode() == dns.rcode.NXDOMAIN
    assert len(texts(ask("db.default.svc.cluster.local", "SRV"))) == 3


def test_slices_with_names_have_no_records() -> None:
    names = {"addressType": "FQDN", "endpoints": [{"addresses": ["db.example"]}]}
    zone = Zone(SETTINGS, replace(OBJECTS, slices=lambda *key: [*SLICES[key], names]))
    assert texts(ask("db.default.svc.cluster.local", "A", zone=zone)) == ["10.244.1.5", "10.244.2.6"]


def test_an_srv_answer_does_not_read_the_slices_for_each_target() -> None:
    reads = []
    zone = Zone(SETTINGS, replace(OBJECTS, slices=lambda *key: reads.append(key) or SLICES[key]))
    assert len(ask("db.default.svc.cluster.local", "SRV", zone=zone).additional) == 3
    assert len(reads) == 2


def test_an_srv_answer_has_few_more_records_than_fit_into_a_message() -> None:
    web, ports = SERVICES["default", "web"], [{"name": f"p{number}", "port": number} for number in range(1, 9000)]
    zone = Zone(SETTINGS, replace(OBJECTS, service=lambda *key: {**web, "spec": {**web["spec"], "ports": ports}}))
    query = ours.parse_query(dns.message.make_query("web.default.svc.cluster.local", "SRV").to_wire())
    answer = zone.answer(query)
    assert answer is not None and len(answer.records) <= SRV_RECORDS_MAX
    assert dns.message.from_wire(encoded.build_answer(query, answer, 65535)).flags & dns.flags.TC


def test_addresses_outside_of_the_cluster_are_forwarded() -> None:
    assert ZONE.answer(ours.parse_query(dns.message.make_query("1.2.0.192.in-addr.arpa", "PTR").to_wire())) is None


@pytest.mark.parametrize(
    ("changes", "name", "expected"),
    [
        ({"pods": "disabled"}, "10-244-1-5.default.pod.cluster.local", None),
        ({"pods": "verified"}, "10-244-1-5.default.pod.cluster.local", ["10.244.1.5"]),
        ({"pods": "verified"}, "10-244-1-6.default.pod.cluster.local", None),
        ({"namespaces": frozenset(["other"])}, "web.default.svc.cluster.local", None),
        ({"has_endpoints": False}, "db.default.svc.cluster.local", None),
        ({"hides_empty_services": True}, "web.default.svc.cluster.local", None),
        ({"labels": parse_selector("app=web")}, "web.default.svc.cluster.local", None),
        ({"namespace_labels": parse_selector("!private")}, "web.default.svc.cluster.local", ["10.96.0.10"]),
    ],
)
def test_options_of_the_zone(changes: dict[str, object], name: str, expected: list[str] | None) -> None:
    message = ask(name, "A", zone=Zone(replace(SETTINGS, **changes), OBJECTS))
    assert (texts(message) or None) == expected
    assert message.rcode() == (dns.rcode.NXDOMAIN if expected is None else dns.rcode.NOERROR)


def test_endpoints_can_have_the_names_of_their_pods() -> None:
    zone = Zone(replace(SETTINGS, has_pod_names=True), OBJECTS)
    assert texts(ask("db-x.db.default.svc.cluster.local", "AAAA", zone=zone)) == ["fd00:244::"]


def test_ranges_that_do_not_end_at_a_label_have_several_reverse_zones() -> None:
    assert parse_zones("10.0.0.0/8") == [("10", "in-addr", "arpa")]
    assert parse_zones("172.16.0.0/14") == [(str(i), "172", "in-addr", "arpa") for i in range(16, 20)]
    assert parse_zones("fd00::/8") == [("d", "f", "ip6", "arpa")]


def test_srv_answers_contain_the_addresses_of_their_targets() -> None:
    message = ask("_sql._tcp.db.default.svc.cluster.local", "SRV")
    assert sorted(item.to_text() for rrset in message.additional for item in rrset) == [
        "10.244.1.5",
        "10.244.2.6",
        "fd00:244::",
    ]


def test_large_answers_are_truncated_and_have_the_tc_bit() -> None:
    packet = dns.message.make_query("big.cluster.local", "A").to_wire()
    query = ours.parse_query(packet)
    many = [ResourceRecord(("big", "cluster", "local"), A, 5, f"10.0.{i}.1") for i in range(60)]
    message = dns.message.from_wire(encoded.build_answer(query, ours.Answer(records=many), query.udp_size_bytes))
    assert message.flags & dns.flags.TC
    assert len(texts(message)) == (512 - 12 - 23) // 16  # header, question, and records with a compressed name
    whole = dns.message.from_wire(encoded.build_answer(query, ours.Answer(records=many), 0xFFFF))
    assert len(texts(whole)) == 60 and not whole.flags & dns.flags.TC


def test_the_answer_repeats_the_question_in_its_original_case() -> None:
    packet = dns.message.make_query("wEb.default.svc.cluster.local", "A").to_wire()
    query = ours.parse_query(packet)
    assert b"\x03wEb" in encoded.build_answer(query, ZONE.answer(query), 1232)


@pytest.mark.parametrize(
    ("packet", "rcode"),
    [
        (b"", None),
        (b"\0" * 5, None),
        (b"\x12\x34\x80\0" + b"\0" * 8, None),
        (b"\x12\x34\x28\0\0\x01" + b"\0" * 6, ours.NOTIMP),
        (b"\x12\x34\x01\0\0\x02" + b"\0" * 6, ours.FORMERR),
        (b"\x12\x34\x01\0\0\x01\0\0\0\0\0\0\xc0\x0c\0\x01\0\x01", ours.FORMERR),
        (b"\x12\x34\x01\0\0\x01\0\0\0\0\0\0\x3fabc", ours.FORMERR),
        (b"\x12\x34\x01\0\0\x01\0\0\0\0\0\0\x80abc\0\0\x01\0\x01", ours.FORMERR),
    ],
)
def test_errors_of_malformed_messages_contain_the_response_code(packet: bytes, rcode: int | None) -> None:
    with pytest.raises(FormatError) as caught:
        ours.parse_query(packet)
    assert (caught.value.rcode if caught.value.ident is not None else None) == rcode


@given(st.binary(max_size=600))
def test_any_input_returns_a_query_or_raises_a_format_error(packet: bytes) -> None:
    try:
        query = ours.parse_query(packet)
    except FormatError:
        return
    answer = ZONE.answer(query) or ours.Answer(ours.REFUSED)
    assert len(encoded.build_answer(query, answer, query.udp_size_bytes)) <= query.udp_size_bytes


QUESTION = ours.Query(7, ("www", "example"), b"", A, 1, True, 512, edns=True)


@given(st.binary(max_size=300))
def test_any_response_is_parsed_or_raises_a_format_error(packet: bytes) -> None:
    start = ours.build_query(QUESTION, 7)
    for response in (packet, b"\0\7\x81\x80" + start[4:6] + b"\0\1\0\1\0\1" + start[12:29] + packet):
        with suppress(FormatError):
            answer = encoded.parse_answer(response, QUESTION)
            encoded.build_answer(QUESTION, answer, 1232)


ZONE_FILE = """
www.example. 300 IN CNAME Web.Example.
Web.Example. 300 IN A 192.0.2.1
Web.Example. 300 IN AAAA 2001:db8::1
example. 300 IN MX 10 mail.example.
example. 300 IN TXT "one" "two"
example. 300 IN CAA 0 issue "ca.example"
example. 300 IN HTTPS 1 . alpn="h2"
_sip._tcp.example. 300 IN SRV 1 2 3 web.example.
example. 300 IN SOA ns.example. root.example. 1 2 3 4 5
example. 300 IN NAPTR 1 2 "u" "E2U+sip" "!a!b!" .
"""


def test_records_of_other_name_servers_are_repeated_unchanged() -> None:
    received = dns.message.make_response(dns.message.make_query("www.example", "A"))
    received.answer = [
        dns.rrset.from_text(*line.split(maxsplit=4)[:4], line.split(maxsplit=4)[4])
        for line in ZONE_FILE.strip().splitlines()
    ]
    received = dns.message.from_wire(received.to_wire())  # compression can change the case of names
    question, scanned = replace(QUESTION, asked=b"\3www\7example\0"), encoded.scan_answer(received.to_wire(), QUESTION)
    for answer in (scanned, encoded.encode_answer(QUESTION, encoded.decode_answer(scanned))):
        sent = dns.message.from_wire(encoded.build_response(question, answer, 4096))
        assert [rrset.to_text() for rrset in sent.answer] == [rrset.to_text() for rrset in received.answer]


def test_a_forwarded_answer_is_rotated_aged_and_cut_as_bytes() -> None:
    received = dns.message.make_response(dns.message.make_query("www.example", "A", use_edns=True, pad=128))
    received.answer = [dns.rrset.from_text("www.example.", 300, "IN", "CNAME", "web.example.")]
    for owner, first in (("web.example.", 1), ("other.example.", 101)):
        received.answer += [dns.rrset.from_text(owner, 300, "IN", "A", f"192.0.2.{first + i}") for i in range(3)]
    answer = encoded.scan_answer(received.to_wire(), QUESTION)
    answer = answer.rotate(answer.list_addresses(64), 1).with_ttl(7)
    question = ours.parse_query(dns.message.make_query("wWw.example", "A").to_wire())
    whole = encoded.build_response(question, answer, 512)
    sent = dns.message.from_wire(whole, one_rr_per_rrset=True)
    assert [str(rrset[0]).rpartition(".")[2] for rrset in sent.answer] == ["", "2", "3", "1", "101", "102", "103"]
    assert ({rrset.ttl for rrset in sent.answer}, sent.edns, str(sent.question[0].name)) == ({7}, -1, "wWw.example.")
    cut = dns.message.from_wire(encoded.build_response(question, answer, len(whole) - 1), one_rr_per_rrset=True)
    assert cut.flags & dns.flags.TC and cut.answer == sent.answer[:-1]


def test_a_question_with_a_pointer_is_rejected() -> None:
    with pytest.raises(FormatError, match="pointer"):
        ours.parse_query(b"\0\7\1\0\0\1" + bytes(6) + b"\1a\xc0\x06\0\1\0\1")


def test_a_headless_service_omits_a_pod_on_a_silent_node_but_its_own_name_stays() -> None:
    zone = Zone(SETTINGS, replace(OBJECTS, suspects=lambda: {"10.244.1.5"}))
    assert texts(ask("db.default.svc.cluster.local.", "A", zone=zone)) == ["10.244.2.6"]
    assert texts(ask("db-0.db.default.svc.cluster.local.", "A", zone=zone)) == ["10.244.1.5"]
