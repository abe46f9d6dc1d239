"""Measures `kfs cluster check` against a new lab, and the time that a dead machine adds to commands.

    python benchmarks/bench_check.py [--runs 3]

The dead worker drops all packets, so each connection waits for its time limit. Needs root. Exits with 1 if a target
is missed.
"""

import argparse
import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

CHECK_RATIO_MAX = 0.5
DEAD_EXTRA_S_MAX = 15
FILE = "name: kfschk\nprovider: nspawn\nmachine_cidr: 10.86.3.0/24\n"
COMMANDS = ("check", "plan --skip-unreachable", "apply --skip-unreachable", "backup create", "support")
RULES = "".join(f"chain {hook} {{ type filter hook {hook} priority -9; drop; }}; " for hook in ("input", "output"))


class Lab:
    def __init__(self, directory: Path) -> None:
        self._directory = directory
        (directory / "cluster.yaml").write_text(FILE)

    def time_s(self, *words: str, may_fail: bool = False) -> float:
        """Runs `kfs cluster WORDS`."""
        began_s, variables = (
            time.monotonic(),
            {"KFS_STATE_DIR": f"{self._directory}/state", "KFS_BACKUP_PASSPHRASE": "a"},
        )
        kept = {name: value for name, value in os.environ.items() if not name.startswith(("LAB_", "KFS_LAB_"))}
        argv = [sys.executable, "-m", "k8sfromscratch.cli", "cluster", *words]
        done = subprocess.run(argv, cwd=self._directory, env=kept | variables, capture_output=True, text=True)
        if done.returncode not in (0, may_fail):
            raise SystemExit(f"bench_check: {' '.join(words)} has failed:\n{done.stdout}{done.stderr}")
        return time.monotonic() - began_s

    def time_creation_s(self) -> float:
        try:
            return self.time_s("apply")
        finally:
            self.time_s("destroy", "--yes")

    def time_commands_s(self, runs: int, failing: tuple[str, ...] = ()) -> dict[str, float]:
        return {
            command: statistics.median(self.time_s(*command.split(), may_fail=command in failing) for _ in range(runs))
            for command in COMMANDS
        }


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=3)
    arguments = parser.parse_args()
    if os.geteuid() != 0:
        print("bench_check: needs root, for nspawn machines", file=sys.stderr)
        return 2
    with tempfile.TemporaryDirectory(prefix="kfs-bench-", dir="/var/tmp") as directory:
        lab = Lab(Path(directory))
        try:
            lab.time_s("apply")
            healthy_s = lab.time_commands_s(arguments.runs)
            lab.time_s("ssh", "worker-2", f"systemd-run sh -c 'sleep 2; nft \"table inet dead {{ {RULES} }}\"'")
            time.sleep(3)
            dead_s = lab.time_commands_s(arguments.runs, failing=("check",))
        finally:
            lab.time_s("destroy", "--yes")
        for command in COMMANDS:
            print(f"{command}: {healthy_s[command]:.1f} s; with a dead worker {dead_s[command]:.1f} s", flush=True)
        new_s = min(lab.time_creation_s() for _ in range(arguments.runs + 1))  # the first one fills the caches
    ratio, extra_s = healthy_s["check"] / new_s, max(dead_s[each] - healthy_s[each] for each in COMMANDS)
    print(f"new lab: {new_s:.1f} s; check takes {ratio:.2f} of it, target {CHECK_RATIO_MAX}")
    print(f"a dead worker adds at most {extra_s:.1f} s, target {DEAD_EXTRA_S_MAX} s")
    return int(ratio > CHECK_RATIO_MAX or extra_s > DEAD_EXTRA_S_MAX)


if __name__ == "__main__":
    sys.exit(main())
