"""Decodes the Huffman code of HPACK (RFC 7541 appendix B) with zlib, which is ten times as fast as a loop in Python.

HPACK and DEFLATE (RFC 1951) both use canonical codes, so the lengths of the codes define them. They differ in two ways:

- DEFLATE fills each byte from its lowest bit, so the bits of each byte are reversed first.
- DEFLATE has no codes above 15 bits. HPACK's longer codes, for control characters, the backslash and bytes above 127, all
  begin with 15 ones. zlib reads these as the end of the block, and the library `hpack` then decodes the string.
"""

import zlib

from hpack import HPACKError
from hpack.huffman_constants import REQUEST_CODES_LENGTH
from hpack.huffman_table import decode_huffman as decode_slowly

_CODE_MAX_BITS = 15
_BITS = bytes(bits if bits <= _CODE_MAX_BITS else 0 for bits in REQUEST_CODES_LENGTH[:256])
"""The length of each byte's code, or 0 if DEFLATE cannot express it."""
_REVERSED = bytes(int(f"{byte:08b}"[::-1], 2) for byte in range(256))


def _build_block_head() -> bytes:
    """Returns the start of a DEFLATE stream whose last block uses HPACK's code (RFC 1951 §3.2.7)."""
    # Each text lists bits in the order of the stream. Numbers begin with their lowest bit, and codes with their highest.
    empty_block = "0" + "10" + "0000000"  # three of them make the result end with a whole byte
    counts = "1" + "01" + "00000" + "00000" + "1111"  # the last block has 257 codes, one distance, and 19 length codes
    length_codes = "000" * 3 + "001" * 16  # no repetitions, and four bits for each length
    lengths = "".join(f"{bits:04b}" for bits in (*_BITS, _CODE_MAX_BITS, 0))  # the bytes, the end, the unused distance
    stream = 3 * empty_block + counts + length_codes + lengths
    return int(stream[::-1], 2).to_bytes(len(stream) // 8, "little")


_PREPARED = zlib.decompressobj(wbits=-9)
_PREPARED.decompress(_build_block_head())


def decode_huffman(data: bytes) -> bytes:
    """Returns the decoded string. Raises ValueError."""
    # A valid string ends with up to seven ones. Further ones make them the end of the block.
    decoded = _PREPARED.copy().decompress(data.translate(_REVERSED) + b"\xff\xff")
    if 0 <= 8 * len(data) - sum(decoded.translate(_BITS)) < 8:
        return decoded
    try:
        return decode_slowly(data)
    except HPACKError as error:
        raise ValueError(str(error)) from None
