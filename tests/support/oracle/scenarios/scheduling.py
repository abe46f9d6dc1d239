"""The scheduler. Its messages count all nodes, so these scenarios run alone. No scenario depends on how a tie is broken."""

import random

from tests.support.oracle.objects import HOST, ZONE, container
from tests.support.oracle.placement import (
    QUIET_S,
    alone,
    gpus,
    near,
    place,
    placed_later,
    prefer,
    skew,
    term,
)
from tests.support.oracle.trial import Scenario, Trial


@alone
async def sched_no_nodes(trial: Trial):
    await place(trial, "p")
    await trial.nodes(1)
    await placed_later(trial, "p")


@alone
async def sched_messages(trial: Trial):
    await trial.node("small", cpu="1", memory="1Gi")
    await trial.node("tainted", taints=[{"key": "k", "value": "v", "effect": "NoSchedule"}])
    await trial.node("cordoned")
    await trial.set("node", "cordoned", unschedulable=True)
    await trial.settle()
    await place(trial, "big", containers=[container(cpu="2", memory="2Gi")])
    await place(trial, "selector", nodeSelector={"x": "y"})
    await place(trial, "gpu", containers=gpus(1))
    await trial.record("conditions", "pod")
    await trial.set("node", "cordoned", unschedulable=False)
    await placed_later(trial, "big")


@alone
async def sched_node_affinity(trial: Trial):
    await trial.node("n1", labels={"size": "5"})
    await trial.node("n2", labels={"size": "50"})
    await trial.node("n3")
    for name, one in (
        ("gt", {"matchExpressions": [{"key": "size", "operator": "Gt", "values": ["9"]}]}),
        ("not-in", {"matchExpressions": [{"key": "size", "operator": "NotIn", "values": ["5", "50"]}]}),
        (
            "field",
            {
                "matchFields": [{"key": "metadata.name", "operator": "In", "values": [trial.own("n1")]}],
                "matchExpressions": [{"key": "x", "operator": "Exists"}],
            },
        ),
    ):
        await place(
            trial,
            name,
            affinity={"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [one]}}},
        )
    await trial.patch("node", "n1", metadata={"labels": {"x": "y"}})
    await placed_later(trial, "field")


@alone
async def sched_pod_sums(trial: Trial):
    await trial.node("n1", cpu="2")
    await trial.add("runtime", "heavy", handler="h", overhead={"podFixed": {"cpu": "600m"}})
    await trial.settle()
    side = {**container(name="side", cpu="1"), "restartPolicy": "Always"}
    await place(
        trial,
        "sidecar-first",
        False,
        initContainers=[side, container(name="i", cpu="1500m")],
        containers=[container("stuck")],
    )
    await place(
        trial,
        "sidecar-last",
        False,
        initContainers=[container(name="i", cpu="1500m"), side],
        containers=[container("stuck")],
    )
    await place(trial, "overhead", False, runtimeClassName=trial.own("heavy"), containers=[container(cpu="1500m")])
    await place(trial, "whole-pod", False, resources={"requests": {"cpu": "3"}})


@alone
async def sched_room_comes_free(trial: Trial):
    await trial.node("n1", pods="1")
    await place(trial, "first", restartPolicy="Never")
    await place(trial, "second")
    await trial.settle()
    await trial.report("first", code=0)
    await placed_later(trial, "second")


@alone
async def sched_host_ports(trial: Trial):
    await trial.nodes(1)
    for name, port in (
        ("one", {"hostIP": "192.0.2.1"}),
        ("two", {"hostIP": "192.0.2.2"}),
        ("any", {}),
        ("udp", {"protocol": "UDP"}),
    ):
        await place(trial, name, containers=[{**container(), "ports": [{"containerPort": 80, "hostPort": 80, **port}]}])
    await place(
        trial,
        "sidecar",
        image="stuck",
        initContainers=[
            {**container(name="s"), "restartPolicy": "Always", "ports": [{"containerPort": 80, "hostPort": 80}]}
        ],
    )


@alone
async def sched_gates_and_other_scheduler(trial: Trial):
    await trial.nodes(1)
    await place(trial, "gated", schedulingGates=[{"name": "example.com/g"}])
    await trial.pod("foreign", schedulerName="other")
    await trial.record("waiting", "pod")
    await trial.set("pod", "gated", schedulingGates=None)
    await placed_later(trial, "gated")


@alone
async def sched_spread_min_domains(trial: Trial):
    await trial.nodes(3, ["za", "zb", None])
    await trial.workload("rs", "r", 4, pod={"topologySpreadConstraints": [skew(minDomains=3)]})
    await trial.settle(1)
    trial.record_spread("two zones", ZONE)
    await trial.node("n4", "zc")
    await trial.until(lambda: all(pod["spec"].get("nodeName") for pod in trial.all("pod").values()), 12)
    trial.record_spread("three zones", ZONE)


@alone
async def sched_spread_tainted_node(trial: Trial):
    await trial.nodes(2)
    await trial.node("master", taints=[{"key": "k", "effect": "NoSchedule"}])
    for policy in ("Ignore", "Honor"):
        await trial.workload(
            "rs",
            policy.lower(),
            4,
            pod={"app": policy, "topologySpreadConstraints": [skew(HOST, app=policy, nodeTaintsPolicy=policy)]},
        )
        await trial.settle(1)
        trial.record_spread(policy)


@alone
async def sched_spread_match_label_keys(trial: Trial):
    await trial.nodes(2, ["za", "zb"])
    for name in ("a", "b"):
        await trial.pod(name, on="n1", labels={"version": "1"})
    await trial.settle()
    await place(
        trial, "all", False, labels={"version": "2"}, topologySpreadConstraints=[skew()], affinity=prefer(trial, "n1")
    )
    await place(
        trial,
        "own",
        labels={"version": "2"},
        topologySpreadConstraints=[skew(matchLabelKeys=["version"])],
        affinity=prefer(trial, "n1"),
    )
    await trial.record("pods", "pod")


@alone
async def sched_spread_terminating_pods(trial: Trial):
    await trial.nodes(2, ["za", "zb"])
    await trial.pod("old", on="n1")
    await trial.settle()
    trial.is_holding = True
    await trial.delete("pod", "old")
    await trial.settle()
    await place(trial, "spread", False, topologySpreadConstraints=[skew()], affinity=prefer(trial, "n1"))
    await place(trial, "apart", affinity={**near(term("a"), kind="podAntiAffinity"), **prefer(trial, "n1")})


@alone
async def sched_pod_affinity(trial: Trial):
    await trial.nodes(3, ["za", "za", "zb"])
    await place(trial, "needs-db", affinity={**near(term("db", ZONE)), **prefer(trial, "n3", "n2")})
    await place(trial, "first-of-its-kind", app="x", affinity={**near(term("x")), **prefer(trial, "n3")})
    await trial.pod("db", app="db", on="n1")
    await placed_later(trial, "needs-db")


@alone
async def sched_affinity_to_two_pods(trial: Trial):
    await trial.nodes(1)
    await trial.pod("db", app="db", on="n1")
    await trial.pod("cache", app="cache", on="n1")
    await trial.settle()
    await place(trial, "p", affinity=near(term("db"), term("cache")))


@alone
async def sched_anti_affinity(trial: Trial):
    await trial.nodes(2, ["za", "za"])
    await trial.pod("lonely", app="x", on="n1", affinity=near(term("a", ZONE), kind="podAntiAffinity"))
    await trial.settle()
    await place(trial, "unwanted")
    await place(trial, "shy", app="b", affinity=near(term("x", ZONE), kind="podAntiAffinity"))
    await place(
        trial,
        "other-namespace",
        app="b",
        affinity={**near(term("x", ZONE, namespaces=["default"]), kind="podAntiAffinity"), **prefer(trial, "n2")},
    )
    await trial.delete("pod", "lonely")
    await trial.until(lambda: all(pod["spec"].get("nodeName") for pod in trial.all("pod").values()), 20)
    trial.note("placed", sorted(name for name, pod in trial.all("pod").items() if pod["spec"].get("nodeName")))


@alone
async def sched_scores(trial: Trial):
    await trial.node("small", cpu="2", memory="2Gi")
    await trial.node("large", cpu="8", memory="8Gi")
    await trial.node("disliked", cpu="64", memory="64Gi", taints=[{"key": "k", "effect": "PreferNoSchedule"}])
    for index in range(5):
        await place(trial, f"p{index}", containers=[container(cpu="900m", memory="900Mi")])


@alone
async def sched_volumes(trial: Trial):
    await trial.nodes(2, ["za", "zb"])
    await trial.add("sc", "local", provisioner="kubernetes.io/no-provisioner", volumeBindingMode="WaitForFirstConsumer")
    size = {"resources": {"requests": {"storage": "1Gi"}}}
    terms = [{"matchExpressions": [{"key": ZONE, "operator": "In", "values": ["zb"]}]}]
    await trial.add(
        "pv",
        "v",
        {
            "capacity": {"storage": "1Gi"},
            "accessModes": ["ReadWriteOncePod"],
            "csi": {"driver": "example.com", "volumeHandle": "h"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": terms}},
        },
    )
    await trial.add(
        "pvc",
        "once",
        {"accessModes": ["ReadWriteOncePod"], "volumeName": trial.own("v"), "storageClassName": "", **size},
    )
    await trial.add("pvc", "unbound", {"accessModes": ["ReadWriteOnce"], "storageClassName": "none", **size})
    await trial.add("pvc", "local", {"accessModes": ["ReadWriteOnce"], "storageClassName": trial.own("local"), **size})
    await trial.settle(2)
    for name, claim, more in (
        ("absent", "absent", {}),
        ("unbound", "unbound", {}),
        ("local", "local", {}),
        ("wrong-zone", "once", {"nodeSelector": {ZONE: "za"}}),
        ("first", "once", {}),
        ("second", "once", {}),
    ):
        await place(
            trial, name, name == "first", volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": claim}}], **more
        )


def random_placements(seed):
    """Random taints, labels, affinities and spread constraints. A preference for every node breaks the ties."""

    async def run(trial: Trial):
        rng, names, apps = random.Random(seed), [f"n{i}" for i in range(6)], "abc"
        for name in names:
            taints = (
                [{"key": "k", "effect": rng.choice(["NoSchedule", "PreferNoSchedule"])}] if rng.random() < 0.25 else []
            )
            await trial.node(
                name, rng.choice(["za", "za", "zb", "zc", None]), {"disk": rng.choice(["ssd", "hdd"])}, taints
            )

        def some_term():
            return term(rng.choice(apps), rng.choice([HOST, ZONE]))

        def affinity(required):
            found = {}
            for kind in ("podAffinity", "podAntiAffinity"):
                if rng.random() < required:
                    found |= near(some_term(), kind=kind)
                elif rng.random() < 0.3:
                    found[kind] = {
                        "preferredDuringSchedulingIgnoredDuringExecution": [
                            {"weight": rng.randint(1, 100), "podAffinityTerm": some_term()}
                        ]
                    }
            return found

        for index in range(12):
            await trial.pod(f"old{index}", app=rng.choice(apps), on=rng.choice(names), affinity=affinity(0.08))
        await trial.settle()
        for index in range(40):
            spread = [
                skew(
                    key,
                    rng.randint(1, 2),
                    rng.choice(apps),
                    rng.random() < 0.6,
                    nodeTaintsPolicy=rng.choice(["Honor", "Ignore"]),
                    nodeAffinityPolicy=rng.choice(["Honor", "Ignore"]),
                )
                for key in (HOST, ZONE)
                if rng.random() < 0.45
            ]
            await place(
                trial,
                f"p{index}",
                False,
                image="stuck",
                app=rng.choice(apps),
                topologySpreadConstraints=spread,
                affinity={**affinity(0.25), **prefer(trial, *rng.sample(names, 6))},
                nodeSelector={"disk": "ssd"} if rng.random() < 0.25 else {},
                tolerations=[{"key": "k", "operator": "Exists"}] if rng.random() < 0.3 else [],
            )

    return Scenario(f"sched-random-placements-{seed}", run, QUIET_S, is_alone=True)


SCENARIOS = [random_placements(seed) for seed in range(3)]
