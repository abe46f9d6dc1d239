"""Sends the requests of the hostile tenant to a cluster of separate processes, and measures their processor time.

    python -m tests.runners.hostile_tenant --bytes 32768 --every 10 --match "Pod spec.volumes"

A case fails if four times the size costs a component more than six times as much, if an event loop has no turn for
TURN_S_MAX of processor time, if the apiserver answers with 5xx, if a rejected request keeps memory, or if a component
logs an exception. The run also fails if a component ends, loses its lease or keeps memory after all deletions, or if a
second tenant waits too long.
`tests.support.tenant` contains the cases and the cluster.

`make soak` allows one step of a component 1 s with 2.5 MB, and 0.1 s with 64 KiB. While a tenant sends objects of 2.5
MB, the slowest 1 % of other pods start about 0.3 s later: no request is served during one call of a decoder.
"""

import argparse
import math
import re
import sys
import tempfile
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path

import orjson

from tests.support.recorded.generated import path_of
from tests.support.tenant import namespace
from tests.support.tenant.cases import Answer, Case, find_faults, select_once
from tests.support.tenant.combinations import Combination, generate_combinations
from tests.support.tenant.components import COMPONENTS
from tests.support.tenant.neighbor import EXTRA_S_MAX, PERIODS_S, Waits, compare_waits
from tests.support.tenant.objects import ObjectCase, generate_object_cases
from tests.support.tenant.parameters import SIZE_BYTES_MAX, ParameterCase, generate_parameter_cases
from tests.support.tenant.processes import Cluster, ClusterFailed, Work, run_cluster
from tests.support.tenant.repetitions import generate_repetitions
from tests.support.tenant.subresources import generate_body_cases

TURN_S_MAX = 0.1
COST_S_MIN = 0.15
"""Shorter processor times vary too much to be compared: the smaller request may need no thread, and fit into caches."""
PERIODIC_SHARE = 0.05
"""During a request that takes the apiserver many seconds, other components need up to this share for periodic work."""
KEPT_BLOCKS_MAX = {"apiserver": 1_000_000, "": 300_000}
"""The objects that Python may have added at the end, in the apiserver and in each other process. Compiled schemas and
the caches with a limit need a part of them.
"""
REJECTED_BYTES_MAX = 1024**2
"""The memory that a rejected request may keep. Caches with a limit need a part of it."""
CONFIRMED_BYTES_MAX = 1024**2
"""The largest size with which a case is repeated. Most larger objects cannot be stored."""
LEADERS = {"kube-controller-manager", "kube-scheduler", "ingress-nginx-leader"}
WARM_UP_S = 3.0
_pause = threading.Event().wait

Steps = dict[str, tuple[Answer, dict[str, Work]]]
Faults = dict[tuple[str, str], str]
"""Descriptions by step and component."""


def play(cluster: Cluster, case: Case, size_bytes: int) -> Steps:
    """Plays a case, and removes the objects that it leaves."""
    cluster.work.clear()
    answers = case.play(size_bytes, cluster.send)
    cluster.watches.close()
    cluster.settle()
    for path in namespace.list_dependents(cluster.send):
        namespace.remove(path, cluster.send)
    return dict(zip(answers, zip(answers.values(), cluster.work, strict=True), strict=True))


def judge(small: Steps, large: Steps, turn_s_max: float) -> Faults:
    """Returns the faults of a case with the sizes n and 4n."""
    faults: Faults = {}
    for name in next(iter(large.values()))[1]:
        before, after = (
            {step: answer._replace(cost=work[name].processor_s) for step, (answer, work) in steps.items()}
            for steps in (small, large)
        )
        for step, fault in find_faults(before, after, COST_S_MIN).items():
            if fault.startswith("status"):
                faults[step, "apiserver"] = fault
            elif after[step].cost > PERIODIC_SHARE * large[step][1]["apiserver"].processor_s:
                faults[step, name] = fault
        # If the larger object is too large to be stored, only the smaller one reaches the other components.
        for step, (answer, work) in (*large.items(), *small.items()):
            total_s, turn_s, place, error, kept_bytes = work[name]
            if error:
                faults[step, name] = error
            elif answer.status >= 400 and kept_bytes > REJECTED_BYTES_MAX:
                faults[step, name] = f"the rejected request keeps {kept_bytes} bytes (status {answer.status})"
            elif turn_s > turn_s_max:
                fault = f"one turn takes {turn_s:.3f} s of {total_s:.3f} s (status {answer.status}) in {place}"
                faults.setdefault((step, name), fault)
    return faults


def run_case(cluster: Cluster, case: Case, options: argparse.Namespace) -> tuple[Faults, Steps]:
    """Returns the faults that occur in all attempts, and the last steps with the larger size."""
    size_bytes = min(options.bytes, SIZE_BYTES_MAX) if isinstance(case, ParameterCase) else options.bytes
    faults: Faults = {}
    for attempt in range(options.attempts):
        # Each attempt has its own size, and thus its own names.
        small, large = (play(cluster, case, size - attempt) for size in (size_bytes // 4, size_bytes))
        found = judge(small, large, options.turn_s)
        faults = {key: fault for key, fault in found.items() if key in faults or not attempt}
        if not faults:
            break
    return faults, large


def confirm(cluster: Cluster, case: Case, size_bytes: int, steps: Steps, faults: Faults) -> Faults:
    """Returns the faults without the costs that grow in proportion at larger sizes. `steps` had `size_bytes`.

    A linear cost jumps once at the size that needs a thread, or no longer fits into a cache.
    """
    growing = {key for key, fault in faults.items() if fault.startswith("the cost")}
    if not growing or not isinstance(case, ObjectCase | Combination):
        return faults
    for larger_bytes in (size for size in (4 * size_bytes, 2 * size_bytes) if size <= CONFIRMED_BYTES_MAX):
        larger = play(cluster, case, larger_bytes)
        if [answer.status for answer, _ in larger.values()] == [answer.status for answer, _ in steps.values()]:
            found = judge(play(cluster, case, larger_bytes // 4), larger, math.inf)
            return {key: fault for key, fault in faults.items() if key in found or key not in growing}
    return faults


def select(rights: namespace.Rights, options: argparse.Namespace) -> Sequence[Case]:
    generated: list[Case] = [
        *generate_combinations(),
        *generate_repetitions(),
        *generate_parameter_cases(rights),
        *generate_body_cases(rights),
        *generate_object_cases(rights),
    ]
    cases = [case for case in generated if re.search(options.match, str(case))]
    return (select_once(cases) if options.once else cases)[:: options.every] * options.rounds


def start_components(cluster: Cluster) -> None:
    """Starts the components besides the apiserver, and waits until they have done their first work."""
    for name in [name for name in COMPONENTS if name not in ("apiserver", "neighbor")]:
        cluster.start(name)
    while not (cluster.settle() and cluster.read_leases().keys() > LEADERS and _is_available(cluster)):
        _pause(0.2)


def start_neighbor(cluster: Cluster, idle_s: float) -> Waits:
    """Starts the second tenant. Returns its waits in the idle cluster."""
    cluster.start("neighbor", is_measured=False)
    for duration_s in (0, WARM_UP_S, idle_s):
        _pause(duration_s)
        waits: Waits = cluster.ask("waits", ["neighbor"])["neighbor"]
    return waits


def _is_available(cluster: Cluster) -> bool:
    deployment = orjson.loads(cluster.send("GET", path_of("Deployment", "a"), {}, is_admin=True).body)
    return bool(deployment["status"].get("readyReplicas") == deployment["spec"]["replicas"])


def run_cases(cluster: Cluster, options: argparse.Namespace) -> Iterator[tuple[str, bool]]:
    """Yields the lines of the report, and whether each one is a failure."""
    cases = select(namespace.prepare(cluster.send), options)
    yield f"{len(cases)} cases", not cases
    start_components(cluster)
    leases, blocks, started = cluster.read_leases(), cluster.ask("blocks", cluster.components), cluster.settle()
    idle = start_neighbor(cluster, max(options.idle_s, 2 * options.timeout_factor * max(PERIODS_S.values())))
    failed, turns_s = 0, dict.fromkeys(cluster.components, 0.0)
    suspects: list[tuple[Case, Steps, Faults]] = []
    for number, case in enumerate(cases, 1):
        faults, steps = run_case(cluster, case, options)
        if faults:
            suspects.append((case, steps, faults))
            yield f"{case}: not yet confirmed: {'; '.join(faults.values())}", False
        turns_s = {name: max(old, *(work[name].turn_s for _, work in steps.values())) for name, old in turns_s.items()}
        if options.verbose or number % 100 == 0:
            total_s = sum(each.processor_s for _, work in steps.values() for each in work.values())
            yield f"{number}. {case}: {[answer.status for answer, _ in steps.values()]} in {total_s:.2f} s", False
    # The neighbor's limit is for the size of this run, and confirmations use larger ones.
    yield from compare_waits(idle, cluster.ask("waits", ["neighbor"])["neighbor"], options.wait_s)
    for case, steps, suspected in suspects:
        faults = confirm(cluster, case, options.bytes, steps, suspected)
        failed += bool(faults)
        yield from ((f"{case}: {step}: {name}: {fault}", True) for (step, name), fault in faults.items())
    yield f"{failed} of {len(cases)} cases failed", False
    present, ended = cluster.read_leases(), cluster.settle()
    yield from ((f"{name} has lost its lease", True) for name in leases if present.get(name) != leases[name])
    for name, count in cluster.ask("blocks", cluster.components).items():
        kept, used_s = count - blocks[name], ended[name].processor_s - started[name].processor_s
        line = f"{name}: {used_s:.1f} s of processor time; longest turn: {turns_s[name]:.3f} s; {kept} objects remain"
        yield line, kept > KEPT_BLOCKS_MAX.get(name, KEPT_BLOCKS_MAX[""])


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bytes", type=int, default=65536, help="the larger of the two sizes")
    parser.add_argument("--turn-s", type=float, default=TURN_S_MAX, help="the longest turn that is allowed")
    parser.add_argument("--wait-s", type=float, default=EXTRA_S_MAX, help="the second tenant's allowed extra wait")
    parser.add_argument("--match", default="", help="regular expression for the names of the cases")
    parser.add_argument("--once", action="store_true", help="test a field only in one of the kinds that have it")
    parser.add_argument("--every", type=int, default=1, help="run only each nth case")
    parser.add_argument("--rounds", type=int, default=1, help="how often all cases run")
    parser.add_argument("--attempts", type=int, default=3, help="a garbage collection can fall into any request")
    parser.add_argument("--idle-s", type=float, default=20, help="how long the second tenant measures the idle cluster")
    parser.add_argument(
        "--timeout-factor", type=float, default=1, help="factor for leases and periods on a busy machine"
    )
    parser.add_argument("--verbose", action="store_true", help="print a line for each case")
    options, has_failed = parser.parse_args(argv), False
    with (
        tempfile.TemporaryDirectory(prefix="tenant-") as folder,
        run_cluster(Path(folder), options.timeout_factor) as cluster,
    ):
        try:
            for line, is_failure in run_cases(cluster, options):
                print(f"FAILED {line}" if is_failure else line, flush=True)
                has_failed |= is_failure
        except ClusterFailed as error:
            print(f"FAILED {error}")
            return 1
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
