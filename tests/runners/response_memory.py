"""Sends generated requests for large responses to an apiserver, reads them at several speeds, and measures its memory.

    python -m tests.runners.response_memory --first=0 --count=100
    python -m tests.runners.response_memory get.json.deep.http1.fast.one.pretty     repeats a case
    python -m tests.runners.response_memory --checkout=../old                       tests the apiserver of another commit

`tests.support.response_memory` describes the verdicts, and its module `cases` the names.
"""

import argparse
import re
import sys
from collections.abc import Sequence
from pathlib import Path

from k8sfromscratch.component_base.temporary_folder import temporary_folder
from tests.support.response_memory.cases import generate_case, parse_case
from tests.support.response_memory.trial import run_cases
from tests.support.seeds import FIRST_SEED


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", help="cases to run instead of generated ones")
    parser.add_argument("--first", type=int, default=FIRST_SEED, help="seed of the first case")
    parser.add_argument("--count", type=int, default=100, help="number of seeds")
    parser.add_argument("--match", default="", help="regular expression that selects generated cases by their names")
    parser.add_argument("--checkout", type=Path, help="a checkout with its own .venv, whose servers are tested")
    options = parser.parse_args(argv)
    try:
        cases = [parse_case(name) for name in options.names]
    except ValueError as error:
        parser.error(str(error))
    if not cases:
        generated = map(generate_case, range(options.first, options.first + options.count))
        cases = [case for case in generated if re.search(options.match, case.name)]
        cases.sort(key=lambda case: (case.is_writing, case.shape))  # neighbors can share an apiserver
    failed_count = 0
    with temporary_folder() as folder:
        for outcome in run_cases(cases, folder, options.checkout and options.checkout.resolve()):
            print(outcome.describe(), flush=True)
            failed_count += bool(outcome.faults)
    print(f"{len(cases)} cases, {failed_count} failed")
    return int(failed_count > 0 or not cases)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
