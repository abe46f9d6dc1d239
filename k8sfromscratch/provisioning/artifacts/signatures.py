"""A program that checks the OpenPGP signature of its standard input, and prints the signed text.

Its arguments are files with public keys. It is a program of its own, because the library does not work in pyinfra's
greenlets if RUST_BACKTRACE is set.
"""

import sys

INVALID = 3
"""Exit code if none of the keys has signed the text."""


def main(files: list[str]) -> int:
    import pysequoia

    keys = [key for file in files for key in pysequoia.Cert.split_file(file)]
    try:
        verified = pysequoia.verify(sys.stdin.buffer.read(), lambda _: keys)
    except RuntimeError:
        return INVALID
    sys.stdout.buffer.write(verified.bytes or b"")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
