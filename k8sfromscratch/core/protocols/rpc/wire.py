"""Variable-length integers (varints) of protobuf: seven bits per byte, lowest bits first. The top bit is set in every
byte except the last.
"""

SHORT = [bytes((n,)) if n < 0x80 else bytes((n & 0x7F | 0x80, n >> 7)) for n in range(0x4000)]
"""All varints of one and two bytes. A lookup is faster than a call of `varint` in hot code."""


def varint(number: int) -> bytes:
    if 0 <= number < 0x4000:
        return SHORT[number]
    if 0 < number < 0x200000:  # revisions and the lengths of values: three bytes
        return bytes((number & 0x7F | 0x80, number >> 7 & 0x7F | 0x80, number >> 14))
    number &= 0xFFFFFFFFFFFFFFFF  # negative numbers are encoded as 64 bits
    parts = bytearray()
    while number >= 0x80:
        parts.append(number & 0x7F | 0x80)
        number >>= 7
    parts.append(number)
    return bytes(parts)
