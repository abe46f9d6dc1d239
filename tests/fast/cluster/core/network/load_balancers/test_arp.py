"""ARP packets, compared with tcpdump's reading in tests/real/cluster/linux/test_speaker.py."""

from k8sfromscratch.core.network.load_balancers.arp import (
    BROADCAST,
    ArpRequest,
    build_announcements,
    build_reply,
    parse_request,
)

CLIENT, NODE = bytes.fromhex("020000000001"), bytes.fromhex("020000000002")
REQUEST = bytes.fromhex(
    "ffffffffffff 020000000001 0806  0001 0800 06 04 0001  020000000001 c0000201  000000000000 c000020a"
)


def test_a_request_is_answered_to_its_sender():
    request = parse_request(REQUEST + bytes(18))  # with the padding of short Ethernet frames
    assert request == ArpRequest(CLIENT, "192.0.2.1", "192.0.2.10")
    assert build_reply(request, NODE) == bytes.fromhex(
        "020000000001 020000000002 0806  0001 0800 06 04 0002  020000000002 c000020a  020000000001 c0000201"
    )


def test_other_frames_are_no_requests():
    reply = build_reply(ArpRequest(CLIENT, "192.0.2.1", "192.0.2.10"), NODE)
    assert [parse_request(frame) for frame in (reply, REQUEST[:-1], b"", bytes(60))] == [None] * 4


def test_announcements_are_broadcasts_about_the_address_itself():
    request, reply = build_announcements("192.0.2.10", NODE)
    assert parse_request(request) == ArpRequest(NODE, "192.0.2.10", "192.0.2.10")
    assert request[:6] == reply[:6] == BROADCAST
    assert parse_request(reply) is None
