"""Sends the images, answers, logs and packets of the hostile tenant to the components, and measures processor time.

    python -m tests.runners.hostile_node --bytes 1048576 --match "^probe|^dns"

A case fails if four times the size costs more than six times as much, if one turn of the event loop takes more than
TURN_S_MAX, if it needs or keeps too much memory, or if the component raises an exception that it does not expect.
`tests.support.hostile_node` generates the cases. The code of the components runs in this process, and their clients and
servers in threads. Images need root.
"""

import argparse
import asyncio
import logging
import os
import re
import sys
import time
from collections.abc import Sequence

import uvloop

from k8sfromscratch.component_base import memory
from tests.support.hostile_node import dns, images, logs, pod_answers
from tests.support.hostile_node.cases import Case, Cost, Work, compare_costs, find_memory_faults, measure

TURN_S_MAX = 0.1
COST_S_MIN = 0.15
"""Shorter processor times vary too much to be compared."""
_BEAT_S = 0.005


def list_cases() -> list[Case]:
    return [case for module in (images, pod_answers, logs, dns) for case in module.generate_cases()]


def _read_total_s() -> float:
    times = os.times()
    return time.process_time() + times.children_user + times.children_system


async def measure_time(work: Work) -> Cost:
    began_s, longest_s = _read_total_s(), 0.0
    beat_s, working = time.process_time(), asyncio.ensure_future(work())
    try:
        while not working.done():
            await asyncio.wait([working], timeout=_BEAT_S)
            longest_s, beat_s = max(longest_s, time.process_time() - beat_s), time.process_time()
    finally:
        working.cancel()
    working.result()
    return Cost(_read_total_s() - began_s, longest_s)


async def find_faults(case: Case, size_bytes: int, timeout_s: float) -> tuple[list[str], Cost]:
    """Returns the faults of a case, and the cost of its larger size."""
    try:
        async with asyncio.timeout(timeout_s):
            small, large = [await measure(case, size, measure_time) for size in (size_bytes // 4, size_bytes)]
        faults = compare_costs(case, small, large, total_min=COST_S_MIN, turn_max=TURN_S_MAX)
        return faults or await find_memory_faults(case, size_bytes), large
    except Exception as error:
        return [f"{error!r:.300}"], Cost(0, 0)


async def run_cases(options: argparse.Namespace) -> int:
    """Prints each fault and a summary. Returns the exit code."""
    cases = [case for case in list_cases() if re.search(options.match, case.name)][:: options.every]
    memory.tune()
    failed, longest = 0, (0.0, "")
    print(f"{len(cases)} cases", flush=True)
    for case in cases:
        if options.verbose:
            print(case.name, flush=True)
        for _ in range(options.attempts):
            faults, cost = await find_faults(case, options.bytes, options.timeout_s)
            if not faults:
                break
        failed, longest = failed + bool(faults), max(longest, (0.0 if case.is_alone else cost.turn, case.name))
        for fault in faults:
            print(f"FAILED {case.name}: {fault}", flush=True)
    print(f"{failed} of {len(cases)} cases failed; the longest turn took {longest[0]:.3f} s, in {longest[1]}")
    return int(bool(failed))


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bytes", type=int, default=1 << 20, help="the larger of the two sizes")
    parser.add_argument("--match", default="", help="regular expression for the names of the cases")
    parser.add_argument("--every", type=int, default=1, help="run only each nth case")
    parser.add_argument("--attempts", type=int, default=3, help="a garbage collection can fall into any case")
    parser.add_argument("--timeout-s", type=float, default=300, help="a case that needs longer counts as stuck")
    parser.add_argument("--verbose", action="store_true", help="print the name of each case")
    logging.getLogger().addHandler(logging.NullHandler())
    return uvloop.run(run_cases(parser.parse_args(argv)))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
