"""Runs the Raft simulation with one or more seeds. Stops at the first failure and prints how to repeat it."""

import argparse
import traceback

from tests.support.raftsim.run import run


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.support.raftsim", description=__doc__)
    parser.add_argument("--seed", type=int, default=0, help="first seed")
    parser.add_argument("--seeds", type=int, default=1, help="number of seeds")
    args = parser.parse_args()
    for seed in range(args.seed, args.seed + args.seeds):
        try:
            digest = run(seed)
        except Exception:
            traceback.print_exc()
            print(
                f"seed {seed} failed (after {seed - args.seed} good ones): python -m tests.support.raftsim"
                f" --seed {seed}"
            )
            return 1
        if args.seeds == 1:
            print(f"seed {seed}: {digest}")
    print(f"{args.seeds} seeds passed")
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
