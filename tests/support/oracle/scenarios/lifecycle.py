"""Garbage collection, namespaces, accounts and nodes."""

from tests.support.oracle.objects import owner
from tests.support.oracle.trial import Trial, scenario

HELD = {"finalizers": ["example.com/hold"]}


def taints(trial: Trial, label):
    trial.note(
        label,
        {
            name: sorted(f"{one['key']}:{one['effect']}" for one in node["spec"].get("taints", ()))
            for name, node in sorted(trial.all("node").items())
        },
    )


def tolerate(seconds=None, key="k"):
    return {
        "key": key,
        "operator": "Exists",
        "effect": "NoExecute",
        **({} if seconds is None else {"tolerationSeconds": seconds}),
    }


@scenario()
async def gc_two_owners(trial: Trial):
    a, b = await trial.add("cm", "a"), await trial.add("cm", "b")
    await trial.add("cm", "child", meta={"ownerReferences": [owner(a, blockOwnerDeletion=True), owner(b)]})
    await trial.settle()
    await trial.delete("cm", "a", "Foreground")
    await trial.record("one owner")
    await trial.delete("cm", "b")
    await trial.record("none")


@scenario()
async def gc_cycle(trial: Trial):
    a = await trial.add("cm", "a")
    b = await trial.add("cm", "b", meta={"ownerReferences": [owner(a, blockOwnerDeletion=True)]})
    await trial.patch("cm", "a", metadata={"ownerReferences": [owner(b, blockOwnerDeletion=True)]})
    await trial.record("cycle")
    await trial.delete("cm", "a", "Foreground")
    await trial.record("deleted", wait_s=2)


@scenario()
async def gc_owner_is_created_again(trial: Trial):
    a = await trial.add("cm", "a")
    await trial.delete("cm", "a")
    await trial.add("cm", "a")
    await trial.add("cm", "child", meta={"ownerReferences": [owner(a)]})
    await trial.add(
        "cm",
        "unknown",
        meta={"ownerReferences": [{**owner(a), "apiVersion": "example.com/v1", "kind": "Thing", "uid": "other"}]},
    )
    await trial.record("other uid")


@scenario()
async def gc_across_scopes(trial: Trial):
    a, high = await trial.add("cm", "a"), await trial.add("prio", "high", value=1)
    await trial.add("cm", "child", meta={"ownerReferences": [owner(high)]})
    await trial.add(
        "pv",
        "v",
        {
            "capacity": {"storage": "1"},
            "accessModes": ["ReadWriteOnce"],
            "hostPath": {"path": "/srv/x"},
            "storageClassName": "gc",
        },
        {"ownerReferences": [owner(a)]},
    )
    await trial.record("created")
    await trial.delete("cm", "a")
    await trial.delete("prio", "high")
    await trial.record("deleted")


@scenario()
async def gc_unblocked_later(trial: Trial):
    a = await trial.add("cm", "a")
    await trial.add("cm", "child", meta={"ownerReferences": [owner(a, blockOwnerDeletion=True)], **HELD})
    await trial.settle()
    await trial.delete("cm", "a", "Foreground")
    await trial.record("blocked")
    await trial.patch("cm", "child", metadata={"ownerReferences": [owner(a)]})
    await trial.record("free")


@scenario()
async def ns_finalizer_remains(trial: Trial):
    await trial.add("cm", "held", meta=HELD)
    await trial.add("svc", "s", {"ports": [{"port": 80}]}, HELD)
    await trial.add("cm", "free")
    await trial.delete("ns", trial.namespace)
    await trial.until(lambda: trial.all("ns")[trial.namespace]["status"].get("conditions"), 30)
    await trial.record("held", "ns cm")
    await trial.attempt("create", trial.add("cm", "late"))
    for short, name in (("cm", "held"), ("svc", "s")):
        await trial.patch(short, name, metadata={"finalizers": None})
    trial.note("gone", await trial.until(lambda: not trial.all("ns"), 60))


@scenario()
async def ns_pods_first(trial: Trial):
    await trial.pod("p")
    await trial.add("cm", "needed")
    await trial.settle()
    trial.is_holding = True
    await trial.delete("ns", trial.namespace)
    await trial.record("pod terminates", "ns cm", wait_s=10)
    trial.is_holding = False
    trial.note("gone", await trial.until(lambda: not trial.all("ns"), 60))


@scenario()
async def ns_defaults_return(trial: Trial):
    await trial.settle()
    await trial.delete("sa", "default")
    await trial.patch("cm", "kube-root-ca.crt", data={"ca.crt": "changed", "more": "1"})
    await trial.record("again", "sa")
    root = trial.all("cm")["kube-root-ca.crt"]
    trial.note(
        "root", [sorted(root["data"]), root["data"]["ca.crt"][:10], sorted(root["metadata"].get("annotations", {}))]
    )


@scenario()
async def account_token_secret(trial: Trial):
    await trial.add("sa", "robot")
    for name in ("robot", "nobody"):
        await trial.add(
            "secret",
            name,
            meta={"annotations": {"kubernetes.io/service-account.name": name}},
            type="kubernetes.io/service-account-token",
        )
    for label in ("filled", "account deleted"):
        await trial.settle()
        trial.note(label, {name: sorted(one.get("data", {})) for name, one in sorted(trial.all("secret").items())})
        if label == "filled":
            await trial.delete("sa", "robot")


@scenario()
async def node_conditions_become_taints(trial: Trial):
    await trial.nodes(4)
    for node, kind in (
        ("n1", "MemoryPressure"),
        ("n2", "DiskPressure"),
        ("n2", "PIDPressure"),
        ("n3", "NetworkUnavailable"),
    ):
        await trial.set_condition(node, kind, "True")
    await trial.set("node", "n4", unschedulable=True)
    await trial.settle()
    taints(trial, "set")
    await trial.set_condition("n1", "MemoryPressure", "False")
    await trial.set("node", "n4", unschedulable=False)
    await trial.settle()
    taints(trial, "cleared")


@scenario()
async def node_old_labels(trial: Trial):
    await trial.node(
        "n1", labels={"kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64", "beta.kubernetes.io/arch": "arm"}
    )
    await trial.record("labels", "node")


@scenario()
async def node_reports_not_ready(trial: Trial):
    await trial.nodes(2)
    await trial.pod("stays", on="n1")
    await trial.pod("goes", on="n1", tolerations=[tolerate(0, "node.kubernetes.io/not-ready")])
    await trial.settle()
    await trial.set_condition("n1", "Ready", "False")
    await trial.record("not ready", "pod", wait_s=6)
    taints(trial, "not ready")
    await trial.set_condition("n1", "Ready", "True")
    await trial.settle(5)
    taints(trial, "ready")


@scenario(has_heartbeats=True)
async def node_goes_silent(trial: Trial):
    await trial.nodes(2)
    await trial.pod("stays", on="n1")
    await trial.pod("goes", on="n1", tolerations=[tolerate(1, "node.kubernetes.io/unreachable")])
    await trial.settle()
    trial.silence("n1")
    await trial.until(lambda: trial.pods() == ["stays"], 60)
    await trial.record("silent", "pod node", wait_s=3)
    await trial.set(
        "node",
        "n1",
        taints=[
            *trial.all("node")[trial.own("n1")]["spec"]["taints"],
            {"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"},
        ],
    )
    trial.note("out of service: pods are removed", await trial.until(lambda: not trial.all("pod"), 50))


@scenario()
async def node_deleted(trial: Trial):
    await trial.nodes(1)
    await trial.pod("p", on="n1", meta=HELD)
    await trial.settle()
    trial.silence("n1")
    await trial.delete("node", "n1")
    await trial.until(lambda: not trial.pods(), 100)
    await trial.record("collected", "pod")


@scenario()
async def taint_evictions(trial: Trial):
    await trial.nodes(1)
    for name, tolerations in (
        ("none", []),
        ("ever", [tolerate()]),
        ("short", [tolerate(3)]),
        ("long", [tolerate(900)]),
        ("both", [tolerate(900), tolerate(1)]),
    ):
        await trial.pod(name, on="n1", tolerations=tolerations)
    await trial.settle()
    trial.is_holding = True
    await trial.taint("n1", "k:NoExecute")
    await trial.record("tainted", "pod", wait_s=5)


@scenario()
async def taint_removed_in_time(trial: Trial):
    await trial.nodes(1)
    await trial.pod("p", on="n1", tolerations=[tolerate(8)])
    await trial.settle()
    await trial.taint("n1", "k:NoExecute")
    await trial.settle()
    await trial.taint("n1")
    await trial.record("stays", "pod", wait_s=8)


@scenario()
async def taint_with_old_time(trial: Trial):
    await trial.nodes(1)
    await trial.pod("p", on="n1", tolerations=[tolerate(12)])
    await trial.settle(12)
    await trial.set("node", "n1", taints=[{"key": "k", "effect": "NoExecute", "timeAdded": "2020-01-01T00:00:00Z"}])
    await trial.settle()
    trial.note("pods", trial.pods())
