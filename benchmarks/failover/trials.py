"""Lets one machine fail, and measures the seconds until the applications and the cluster have recovered."""

import time
from collections.abc import Iterable, Iterator
from functools import partial

from measuring import Figures

from failover.site import WORKERS, Call, Site
from failover.webhook import receiving
from k8sfromscratch.machine_tool.waiting import repeat
from tests.support.provisioner.clusters.failures import is_whole, list_actions, watching
from tests.support.provisioner.clusters.waiting import wait_until

OBSERVED_S = 20.0
"""Calls are observed at least this long. Time limits that began with the fault can cause late failures."""
QUIET_S = 8.0
LONGEST_S = 600


def observe(site: Site, pod: str, began_s: float) -> list[Call]:
    """Returns the calls since the fault, as soon as none has failed for some time. Reading costs the lab time too."""
    until_s = began_s + OBSERVED_S
    while until_s < began_s + LONGEST_S:
        time.sleep(max(until_s - time.time(), 0))
        calls = [call for call in site.read_calls(pod) if call.began_s >= began_s]
        until_s = began_s + find_last_failure_s(calls, began_s) + QUIET_S
        if calls and calls[-1].began_s >= until_s:
            return calls
        until_s = max(until_s, time.time()) + 1
    raise RuntimeError(f"calls still fail {LONGEST_S} s after the fault")


def find_last_failure_s(calls: Iterable[Call], began_s: float) -> float:
    return max((call.began_s - began_s for call in calls if call.result != "ok"), default=0.0)


def describe(calls: list[Call], began_s: float) -> str:
    """Returns the periods in which calls of each kind have failed."""
    periods: dict[str, list[list[float]]] = {call.kind: [] for call in calls}
    for call in sorted(call for call in calls if call.result != "ok"):
        known = periods[call.kind]
        if not known or call.began_s - began_s > known[-1][-1] + 1:
            known.append([])
        known[-1].append(call.began_s - began_s)
    return "; ".join(
        f"{kind}: " + (", ".join(f"{len(times)} from {times[0]:.1f} to {times[-1]:.1f} s" for times in known) or "none")
        for kind, known in periods.items()
    )


def check_nothing_is_lost(calls: Iterable[Call], stored: Iterable[str]) -> None:
    if lost := {str(call.number) for call in calls if call.result != "failed"} - {*stored}:
        raise RuntimeError(f"{len(lost)} acknowledged writes are lost, for example {min(lost)}")


def lose_worker(site: Site, fault: str) -> Figures:
    """The worker has one of the two replicas of the web server, of DNS, and of the ingress controller."""
    caller, victim = WORKERS
    site.place_replicas(victim)
    with site.calling(caller, "service", "ingress", "dns") as pod, site.failing(victim, fault) as began_s:
        for count in (1, 2):
            ready = f"--for=jsonpath={{.status.readyReplicas}}={count}"
            site.kubectl("wait", "deployment/web", ready, f"--timeout={LONGEST_S}s")
        replicas_s = time.time() - began_s
        calls = observe(site, pod, began_s)
    print(
        f"{fault} of {victim}: replicas after {replicas_s:.1f} s. Failed calls: {describe(calls, began_s)}", flush=True
    )
    return {f"calls_{fault}": find_last_failure_s(calls, began_s), f"replicas_{fault}": replicas_s}


def lose_leader(site: Site, fault: str) -> Figures:
    with site.calling(WORKERS[0], "write") as pod:
        victim = site.find_etcd_leader()
        with site.failing(victim, fault) as began_s:
            calls = observe(site, pod, began_s)
            written = site.read_calls(pod)
            names = site.kubectl("get", "configmaps", "--selector=app=written", "-ojsonpath={.items[*].metadata.name}")
            check_nothing_is_lost(written, names.split())
    print(f"{fault} of {victim}. Failed calls: {describe(calls, began_s)}", flush=True)
    return {f"writes_{fault}": find_last_failure_s(calls, began_s)}


def lose_database(site: Site) -> Figures:
    """Each connection costs PostgreSQL a process and a hash of the password, so the calls are less frequent."""
    site.deploy_database()
    try:
        leader, standby = site.find_roles()
        victim, survivor = (site.get("pod", name)["spec"]["nodeName"] for name in (leader, standby))
        with site.calling(survivor, "commit", interval_s=0.25) as pod, site.failing(victim, "cut") as began_s:
            off_s = time.time()
            for _ in repeat(LONGEST_S, QUIET_S):
                written = site.read_calls(pod)
                if commits := [call for call in written if call.began_s > off_s and call.result != "failed"]:
                    break
            else:
                raise RuntimeError(f"PostgreSQL commits nothing {LONGEST_S} s after the cut")
            check_nothing_is_lost(written, site.query(standby, "select number from numbers"))
    finally:
        site.remove_database()
    took_s = min(call.began_s + call.took_s for call in commits) - began_s
    print(f"cut of {victim} with PostgreSQL's leader: a commit after {took_s:.1f} s, and no row is lost", flush=True)
    return {"commits": took_s}


def repair_worker(site: Site) -> Figures:
    victim = WORKERS[1]
    with watching(site.cluster), site.failing(victim, "cut") as began_s:
        for status in ("Unknown", "True"):
            site.kubectl("wait", f"node/{victim}", f"--for=condition=Ready={status}", f"--timeout={LONGEST_S}s")
        wait_until(lambda: is_whole(site.cluster))
        took_s = time.time() - began_s
        actions = [action for action in list_actions(site.cluster) if action.time_s >= began_s]
    steps = ", ".join(f"{action.name} after {action.time_s - began_s:.0f} s" for action in actions)
    print(f"cut of {victim} with watch: ready after {took_s:.1f} s; {steps}", flush=True)
    return {"machines": took_s}


def await_alerts(site: Site, runs: int) -> Iterator[Figures]:
    """The machine runs one of the two pods that send alerts, if a worker does."""
    with receiving(site.host_address) as (url, arrivals):
        site.cluster.write(alerts={"webhook": url})
        site.cluster.apply()
        for _ in range(runs):
            site.cluster.kfs("check", "--test-alert")
            places = {pod["spec"]["nodeName"] for pod in site.get("pods", "--namespace=monitoring")["items"]}
            victim = max(places & {*WORKERS} or WORKERS)
            arrivals.clear()
            with site.failing(victim, "cut") as began_s:
                wait_until(partial(arrivals.get, ("NodeDown", victim, "firing")), LONGEST_S)
            took_s = arrivals["NodeDown", victim, "firing"] - began_s
            print(f"cut of {victim}: the alert has arrived after {took_s:.1f} s", flush=True)
            yield {"alert": took_s}
            if runs > 1:
                wait_until(partial(arrivals.get, ("NodeDown", victim, "resolved")), LONGEST_S)
