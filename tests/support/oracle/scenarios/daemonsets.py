"""DaemonSets."""

from tests.support.oracle.objects import container, rolling
from tests.support.oracle.trial import Trial, scenario


async def record(trial: Trial, label, only="ds"):
    await trial.record(label, only)
    trial.note("images", sorted(trial.all("pod")[name]["spec"]["containers"][0]["image"] for name in trial.pods()))


async def images(trial: Trial, *names, only="ds"):
    await record(trial, "start", only)
    for name in names:
        await trial.set_image("ds", "d", name)
        await record(trial, f"then {name}", only)


@scenario()
async def ds_create_and_update(trial: Trial):
    await trial.nodes(2)
    await trial.workload("ds", "d")
    await images(trial, "v2", only=None)
    trial.record_order()


@scenario()
async def ds_three_bad_updates(trial: Trial):
    await trial.nodes(3)
    await trial.workload("ds", "d")
    await images(trial, "bad2", "bad3", "bad4", "v1")


@scenario()
async def ds_percent_unavailable(trial: Trial):
    await trial.nodes(5)
    await trial.workload("ds", "d", updateStrategy=rolling(0, "30%"))
    await images(trial, "bad2")


@scenario()
async def ds_surge(trial: Trial):
    await trial.nodes(3)
    await trial.workload("ds", "d", updateStrategy=rolling(1, 0))
    await images(trial, "v2")
    trial.record_order()


@scenario()
async def ds_surge_bad_update(trial: Trial):
    await trial.nodes(3)
    await trial.workload("ds", "d", updateStrategy=rolling(2, 0))
    await images(trial, "bad2", "v1")


@scenario()
async def ds_surge_old_pod_unready(trial: Trial):
    await trial.nodes(2)
    await trial.workload("ds", "d", image="bad1", updateStrategy=rolling(1, 0))
    await images(trial, "bad2")


@scenario()
async def ds_surge_on_tainted_node(trial: Trial):
    await trial.nodes(3)
    await trial.workload("ds", "d", updateStrategy=rolling(1, 0))
    await trial.settle()
    await trial.taint("n1", "k:NoSchedule")
    await images(trial, "v2")


@scenario()
async def ds_update_on_tainted_node(trial: Trial):
    await trial.nodes(2)
    await trial.workload("ds", "d")
    await trial.settle()
    await trial.taint("n1", "k:NoSchedule")
    await images(trial, "v2")


@scenario()
async def ds_taints_and_labels(trial: Trial):
    await trial.nodes(4)
    await trial.workload("ds", "d")
    await trial.settle()
    await trial.taint("n1", "k:NoSchedule")
    await trial.taint("n2", "k:NoExecute")
    await trial.patch("node", "n3", metadata={"labels": {"pool": "other"}})
    await trial.set("node", "n4", unschedulable=True)
    await record(trial, "changed")
    await trial.taint("n2")
    await trial.node("n5")
    await record(trial, "back")


@scenario()
async def ds_on_delete(trial: Trial):
    await trial.nodes(2)
    await trial.workload("ds", "d", updateStrategy={"type": "OnDelete"}, revisionHistoryLimit=1)
    await images(trial, "v2", "v3", "v4", only="ds rev")
    await trial.delete("pod", trial.pods(node="n1")[0])
    await record(trial, "one deleted")


@scenario()
async def ds_ended_pods(trial: Trial):
    await trial.nodes(2)
    await trial.workload("ds", "d")
    await trial.settle()
    await trial.report(trial.pods(node="n1")[0], code=1)
    await trial.report(trial.pods(node="n2")[0], code=0)
    await trial.settle(12)
    await record(trial, "replaced")


@scenario()
async def ds_terminating_pod(trial: Trial):
    await trial.nodes(1)
    await trial.workload("ds", "d")
    await trial.settle()
    trial.is_holding = True
    await trial.delete("pod", trial.pods()[0])
    await record(trial, "terminating")


@scenario()
async def ds_own_toleration_with_seconds(trial: Trial):
    await trial.nodes(1)
    toleration = {
        "key": "node.kubernetes.io/unreachable",
        "operator": "Exists",
        "effect": "NoExecute",
        "tolerationSeconds": 30,
    }
    await trial.workload("ds", "d", pod={"tolerations": [toleration], "hostNetwork": True})
    await trial.settle()
    trial.note(
        "tolerations",
        sorted(
            f"{one['key']} {one.get('tolerationSeconds')}"
            for one in trial.all("pod")[trial.pods()[0]]["spec"]["tolerations"]
        ),
    )


@scenario()
async def ds_pod_does_not_fit(trial: Trial):
    await trial.node("n1", cpu="1")
    await trial.node("n2")
    await trial.workload("ds", "d", pod={"containers": [container(cpu="2")]}, minReadySeconds=600)
    await record(trial, "one pending")
