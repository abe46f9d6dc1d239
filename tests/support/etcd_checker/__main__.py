"""Checks the guarantees of an etcd cluster of three members while faults occur.

    python -m tests.support.etcd_checker --seed 7 --rounds 2 [--upstream]

Needs root, ip, nft and unshare. The exit code is 0 if no fault was found, and 1 after a violated guarantee.
"""

import argparse
import asyncio
import os
import sys
import time
from pathlib import Path

from tests.support.etcd_checker import sandbox
from tests.support.etcd_checker.nemesis import KINDS
from tests.support.etcd_checker.replay import Fault
from tests.support.etcd_checker.run import Options, run

MODULE = "tests.support.etcd_checker"


def main() -> int:
    parser = argparse.ArgumentParser(prog=f"python -m {MODULE}", description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument(
        "--rounds", type=int, default=1, help="number of rounds; each contains every kind of fault once"
    )
    parser.add_argument("--upstream", action="store_true", help="test upstream's etcd instead of ours")
    parser.add_argument(
        "--pretend",
        action="store_true",
        help="treat serializable reads as linearizable; the check must detect this and fail",
    )
    parser.add_argument("--only", choices=KINDS, nargs="+", default=KINDS, help="use only these kinds of faults")
    parser.add_argument("--logs", type=Path, help="directory for the members' logs")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if not args.inside:
        command = sandbox.isolated([sys.executable, "-m", MODULE, *sys.argv[1:], "--inside"])
        os.execvp(command[0], command)
    began = time.monotonic()
    try:
        history = asyncio.run(run(Options(args.seed, args.rounds, args.logs, args.upstream, args.pretend, args.only)))
    except Fault as fault:
        print(f"seed {args.seed}: FAULT: {fault}")
        return 1
    outcomes = [operation.outcome.value for operation in history.operations]
    counted = ", ".join(f"{outcomes.count(each)} {each}" for each in sorted(set(outcomes)))
    took = f"{len(history.leases)} leases, {time.monotonic() - began:.0f} s"
    print(
        f"seed {args.seed}: no fault found: {len(outcomes)} operations ({counted}), revision {history.end_revision},"
        f" {took}"
    )
    return 0


if __name__ == "__main__":
    sys.exit(main())
