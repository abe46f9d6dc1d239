"""Helpers that several tests share. Subject: core, http2."""

import struct


def read_frames(data: bytes) -> list[tuple[int, int, int, bytes]]:
    found, at = [], 0
    while at < len(data):
        high, low, kind, flags, stream = struct.unpack_from("!HBBBL", data, at)
        size = (high << 8) | low
        found.append((kind, flags, stream, data[at + 9 : at + 9 + size]))
        at += 9 + size
    return found
