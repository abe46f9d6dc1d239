"""Packets of IPv6's neighbor discovery, compared with those of the kernel in tests/real/cluster/linux/test_speaker.py."""

from k8sfromscratch.components.proxy.decisions.ndp import (
    Solicitation,
    build_announcement,
    build_reply,
    get_solicited_group,
    parse_solicitation,
)

CLIENT, NODE = bytes.fromhex("020000000001"), bytes.fromhex("020000000002")
QUESTION = bytes.fromhex(
    "3333ff000200 020000000001 86dd  60000000 0020 3a ff  20010db8000000000000000000000001"
    " ff0200000000000000000001ff000200  87 00 0000 00000000 20010db8000000000000000000000200  01 01 020000000001"
)


def test_a_question_is_answered_to_its_sender():
    question = parse_solicitation(QUESTION)
    assert question == Solicitation(CLIENT, "2001:db8::1", "2001:db8::200")
    reply = build_reply(question, NODE)
    assert reply[:14] == CLIENT + NODE + b"\x86\xdd"
    assert reply[54] == 136 and reply[58] == 0x60, "solicited, and replaces a known hardware address"
    assert reply[-8:] == b"\x02\x01" + NODE


def test_the_search_for_a_duplicate_address_is_answered_to_all_nodes():
    question = Solicitation(CLIENT, "::", "2001:db8::200")
    assert build_reply(question, NODE) == build_announcement("2001:db8::200", NODE)
    assert build_announcement("2001:db8::200", NODE)[:6] == bytes.fromhex("333300000001")


def test_other_frames_are_no_questions():
    from_a_router = QUESTION[:21] + b"\xfe" + QUESTION[22:]
    reply = build_announcement("2001:db8::200", NODE)
    assert [parse_solicitation(frame) for frame in (reply, from_a_router, QUESTION[:70], b"", bytes(90))] == [None] * 5


def test_questions_for_an_address_have_their_own_multicast_group():
    assert get_solicited_group("2001:db8::12:3456") == "ff02::1:ff12:3456"
