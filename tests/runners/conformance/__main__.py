"""Starts `conformance.run`."""

import sys

from tests.runners.conformance.run import main

if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
