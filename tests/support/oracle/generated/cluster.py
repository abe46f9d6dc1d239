"""Generates cases for endpoints, quotas, garbage collection, volumes, taints and the scheduler."""

from random import Random

from k8sfromscratch.api.objects import Object
from tests.support.oracle.generated.case import Action, Case
from tests.support.oracle.generated.workloads import BOUND, STEPS, choose_fields, disturb_pod
from tests.support.oracle.objects import HOST, ZONE, container
from tests.support.oracle.placement import GPU, gpus, near, skew, term

_SELECTOR = {"app": "a"}


def generate_service(rng: Random) -> Case:
    def choose_ports() -> list[Object]:
        return [
            {"name": "web", "port": 80, **choose_fields(rng, targetPort=[None, 81, "web"], appProtocol=[None, "http"])}
        ]

    def choose_pod(name: str) -> Action:
        image = rng.choice(["v1", "v1", "v1", "bad", "stuck"])
        listening = [{**container(image), "ports": [{"name": "web", "containerPort": 8080}]}]
        spec = choose_fields(rng, on=["n1", "n2"], containers=[None, listening, listening])
        return ["pod", name, image, spec | rng.choice([{}, {"hostname": name, "subdomain": "s"}])]

    spec = {"selector": _SELECTOR, "ports": choose_ports(), **choose_fields(rng, clusterIP=[None, None, "None"])}
    actions: list[Action] = [["nodes", 2, ["za", "zb"]], choose_pod("p"), ["add", "svc", "s", {"spec": spec}]]
    for step in range(STEPS):
        changes = [
            {"publishNotReadyAddresses": rng.random() < 0.7},
            {"ports": choose_ports()},
            {"selector": rng.choice([_SELECTOR, {"app": "b"}, None])},
            {"trafficDistribution": rng.choice(["PreferClose", "PreferSameNode", None])},
        ]
        choices: list[Action] = [
            *[choose_pod(f"p{step}"), disturb_pod(rng)] * 2,
            *(["set", "svc", "s", change] for change in rng.sample(changes, 2)),
            ["label_pod", rng.randrange(3), "app", rng.choice("ab")],
            ["patch", "svc", "s", {"metadata": {"labels": {"x": rng.choice(["y", None])}}}],
        ]
        actions.append(rng.choice(choices))
    # The node goes last, because its pods are collected after a time.
    actions += rng.choice([[["delete", "svc", "s"]], [["delete_node", "n1"]]])
    return Case("ep slice", actions)


def generate_mirroring(rng: Random) -> Case:
    def choose_subsets() -> list[Object]:
        first, second, third = (
            {"ip": ip} for ip in rng.sample(["192.0.2.1", "192.0.2.2", "192.0.2.3", "2001:db8::1"], 3)
        )
        addresses = choose_fields(rng, addresses=[[first], [first, second]], notReadyAddresses=[None, [third]])
        return [{**addresses, "ports": [{"port": rng.choice([80, 81])}]}]

    skip = "endpointslice.kubernetes.io/skip-mirror"
    service = ["add", "svc", "s", {"spec": {"ports": [{"port": 80}]}}]
    actions: list[Action] = rng.sample([service, ["add", "ep", "s", {"subsets": choose_subsets()}]], 2)
    has_selector = False
    for _ in range(STEPS // 2):
        choices: list[Action] = [
            ["patch", "ep", "s", {"subsets": choose_subsets()}],
            ["patch", "ep", "s", {"metadata": {"labels": {rng.choice([skip, "x"]): rng.choice(["true", None])}}}],
            ["set", "svc", "s", {"selector": rng.choice([_SELECTOR, None])}],
            ["delete", rng.choice(["svc", "ep"]), "s"],
        ]
        action = rng.choice(choices)
        has_selector = bool(action[-1]["selector"]) if action[0] == "set" else has_selector
        if not (has_selector and action[0] == "patch"):  # ours repairs such Endpoints at once, and upstream's later
            actions.append(action)
    return Case("ep slice", actions)


def generate_quota(rng: Random) -> Case:
    scope = rng.choice([None, None, None, "NotBestEffort", "Terminating", "NotTerminating"])

    def choose_limits() -> Object:
        limits = choose_fields(rng, pods=["1", "2", "3"], cpu=[None, "1", "2500m"])
        counts = {"count/pods": [None, "3"], "services": [None, "1"], "services.nodeports": [None, "0", "1"]}
        return limits | ({} if scope else choose_fields(rng, **counts))

    spec = {"hard": choose_limits(), **({"scopes": [scope]} if scope else {})}
    actions: list[Action] = [["add", "quota", "q", {"spec": spec}]]
    for step in range(STEPS):
        containers = [None, *([container(cpu=cpu)] for cpu in ("300m", "700m", "1"))]
        pod = {**BOUND, **choose_fields(rng, containers=containers, activeDeadlineSeconds=[None, 900])}
        service = {"type": rng.choice(["ClusterIP", "NodePort"]), "ports": [{"port": 80}]}
        choices: list[Action] = [
            *[["pod", f"p{step}", pod]] * 3,
            *[disturb_pod(rng)] * 2,
            ["add", "svc", f"s{step}", {"spec": service}],
            ["delete_nth", "svc", step],
            ["set", "quota", "q", {"hard": choose_limits()}],
        ]
        actions.append(rng.choice(choices))
    # The Deployment comes last, because a ReplicaSet repeats a rejected request after a growing delay.
    actions.append(
        ["workload", "deploy", "w", 3, {"pod": {**BOUND, "app": "w", "containers": [container(cpu="500m")]}}]
    )
    return Case("quota deploy", actions)


def generate_garbage(rng: Random) -> Case:
    names = "abcd"
    finalizers = [None, None, ["example.com/hold"]]
    actions: list[Action] = [["add", "cm", name, {"meta": choose_fields(rng, finalizers=finalizers)}] for name in names]
    for place, name in enumerate(names[1:], 1):
        owners, blocking = rng.sample(names[:place], min(place, rng.randint(1, 2))), rng.choice([0, 1, 2])
        actions.append(["set_owners", name, owners[:blocking], owners[blocking:]])
    for name in rng.sample(names, 3):
        policy = rng.choice(["Background", "Foreground", "Foreground", "Orphan"])
        # Upstream takes a finished foreground deletion for a cycle in the next one.
        is_second = policy == "Foreground" and any("Foreground" in action for action in actions)
        actions.append(["delete", "cm", name, "Background" if is_second else policy])
    actions.append(["patch", "cm", rng.choice(names), {"metadata": {"finalizers": None}}])
    return Case("cm", actions)


def generate_volumes(rng: Random) -> Case:
    def choose_modes() -> list[str]:
        return rng.choice([["ReadWriteOnce"], ["ReadWriteOnce"], ["ReadWriteOnce", "ReadOnlyMany"]])

    actions: list[Action] = []
    for number, gibibytes in enumerate(rng.sample(range(1, 7), 3)):
        spec = choose_fields(
            rng,
            persistentVolumeReclaimPolicy=["Retain", "Delete"],
            volumeMode=[None] * 5 + ["Block"],
            claim=[None] * 4 + [f"c{number}"],
        )
        modes = choose_modes()[: 1 if "claim" in spec else None]  # upstream prefers fewer modes to a reservation
        actions.append(["add_storage", "pv", f"v{number}", gibibytes, modes, spec])
    for number in rng.sample(range(3), 2):
        spec = choose_fields(rng, volume=[None, None, f"v{rng.randrange(3)}"])
        actions.append(["add_storage", "pvc", f"c{number}", rng.randint(1, 4), choose_modes(), spec])
    for step in range(STEPS // 2):
        volumes = [{"name": "v", "persistentVolumeClaim": {"claimName": f"c{rng.randrange(3)}"}}]
        choices: list[Action] = [
            *[["delete_nth", "pvc", rng.randrange(2)]] * 2,
            ["delete_nth", "pv", rng.randrange(3)],
            ["remove_claim_ref", f"v{rng.randrange(3)}"],
            ["pod", f"p{step}", {**BOUND, "volumes": volumes}],
            disturb_pod(rng),
        ]
        actions.append(rng.choice(choices))
    return Case("pv pvc", actions)


def generate_taints(rng: Random) -> Case:
    def choose_toleration() -> Object:
        fields = choose_fields(rng, key=["k", "k", "l", None], tolerationSeconds=[None, 0, 900])
        return {"operator": "Exists", "effect": "NoExecute", **fields}

    actions: list[Action] = [["nodes", 1]]
    for step in range(STEPS + 1):
        pod = ["pod", f"p{step}", {"on": "n1", "tolerations": [choose_toleration() for _ in range(rng.randrange(3))]}]
        pressure = rng.choice(["MemoryPressure", "DiskPressure", "PIDPressure", "NetworkUnavailable"])
        choices: list[Action] = [
            *[["taint", "n1", *rng.sample(["k:NoExecute", "l:NoExecute", "k:NoSchedule"], rng.randrange(3))]] * 3,
            ["set_condition", "n1", pressure, rng.choice(["True", "True", "False"])],
            ["set", "node", "n1", {"unschedulable": rng.random() < 0.6}],
            ["hold", rng.random() < 0.7],
            pod,
        ]
        actions.append(pod if step < 2 else rng.choice(choices))
    return Case("pod", actions)


def generate_placements(rng: Random) -> Case:
    def choose_affinity() -> Object:
        selected = term(rng.choice("ab"), rng.choice([HOST, ZONE]))
        kind = rng.choice(["podAffinity", "podAntiAffinity"])
        preferred = [{"weight": rng.randint(1, 100), "podAffinityTerm": selected}]
        return rng.choice(
            [near(selected, kind=kind), {kind: {"preferredDuringSchedulingIgnoredDuringExecution": preferred}}]
        )

    def choose_constraint() -> Object:
        fields = choose_fields(rng, nodeTaintsPolicy=[None, "Honor"], matchLabelKeys=[None, None, ["version"]])
        return skew(rng.choice([HOST, ZONE]), 1, rng.choice("aab"), rng.random() < 0.75, **fields)

    nodes = ["n1", "n2", "n3"]
    actions: list[Action] = [["nodes", 3, ["za", rng.choice(["za", "zb"]), rng.choice(["zb", "zc", None])], {GPU: "2"}]]
    actions += [["hold", True]] if rng.random() < 0.5 else []
    for step in range(STEPS + 1):
        pod = choose_fields(
            rng,
            app="aab",
            labels=[{"version": "1"}, {"version": "2"}],
            affinity=[None, None, choose_affinity()],
            topologySpreadConstraints=[None, [choose_constraint()], [choose_constraint()]],
            containers=[None, None, gpus(1)],  # not CPUs, whose score for balance has changed after 1.34
            tolerations=[None, None, [{"key": "k", "operator": "Exists"}]],
        )
        choices: list[Action] = [
            *[["place", f"p{step}", rng.choice([nodes, rng.sample(nodes, 3)]), pod]] * 6,
            *[["delete_pod", rng.randrange(4)]] * 2,
            ["taint", rng.choice(nodes), f"k:{rng.choice(['NoSchedule', 'PreferNoSchedule'])}"],
        ]
        actions.append(rng.choice(choices))
    return Case("pod", actions)
