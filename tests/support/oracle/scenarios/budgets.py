"""Disruption budgets and quotas."""

from tests.support.oracle.objects import container, select
from tests.support.oracle.trial import Trial, scenario


@scenario()
async def pdb_numbers(trial: Trial):
    await trial.workload("deploy", "d", 7)
    await trial.settle()
    for name, spec in (
        ("min", {"minAvailable": 9}),
        ("min-share", {"minAvailable": "50%"}),
        ("max", {"maxUnavailable": 2}),
        ("max-share", {"maxUnavailable": "30%"}),
        ("zero", {"maxUnavailable": 0}),
        ("all", {"maxUnavailable": "100%"}),
    ):
        await trial.add("pdb", name, {"selector": select(), **spec})
    await trial.record("healthy", "pdb")
    await trial.report(trial.pods()[0], ready=False)
    await trial.settle()
    for name in list(trial.all("pdb")):  # upstream follows a pod's changes only for one of its budgets
        await trial.patch("pdb", name, metadata={"labels": {"x": "y"}})
    await trial.record("one unready", "pdb")
    await trial.evict(trial.pods()[1])


@scenario()
async def pdb_without_a_number(trial: Trial):
    await trial.workload("deploy", "d", 3)
    await trial.settle()
    await trial.add("pdb", "b", {"selector": select()})
    await trial.record("start", "pdb")
    await trial.evict(trial.pods()[0])


@scenario()
async def pdb_selectors(trial: Trial):
    await trial.pod("p")
    await trial.settle()
    await trial.add("pdb", "empty", {"selector": {}, "minAvailable": 0})
    await trial.add("pdb", "none", {"minAvailable": 1})
    await trial.record("start", "pdb")


@scenario()
async def pdb_bare_pods(trial: Trial):
    await trial.pod("p")
    await trial.workload("rs", "r", 2, pod={"labels": {"x": "y"}}, selector={"matchLabels": {"x": "y"}})
    await trial.settle()
    await trial.add("pdb", "b", {"selector": select(), "maxUnavailable": 1})
    await trial.record("start", "pdb")


@scenario()
async def pdb_evictions(trial: Trial):
    await trial.workload("sts", "s", 3)
    await trial.settle()
    await trial.add("pdb", "b", {"selector": select(), "maxUnavailable": 1})
    await trial.settle()
    trial.is_holding = True
    await trial.evict("s-0")
    await trial.record("one evicted", "pdb pod")
    await trial.evict("s-1")


@scenario()
async def pdb_unhealthy_pods(trial: Trial):
    await trial.workload("sts", "s", 2, "bad", podManagementPolicy="Parallel")
    await trial.settle()
    await trial.add("pdb", "b", {"selector": select(), "minAvailable": 1})
    await trial.record("start", "pdb")
    await trial.evict("s-0")
    await trial.set("pdb", "b", unhealthyPodEvictionPolicy="AlwaysAllow")
    await trial.settle()
    await trial.evict("s-0")


@scenario()
async def pdb_in_rollout(trial: Trial):
    await trial.workload("deploy", "d", 4)
    await trial.settle()
    await trial.add("pdb", "b", {"selector": select(), "maxUnavailable": "25%"})
    await trial.set_image("deploy", "d", "bad2")
    await trial.record("stalled", "pdb")


@scenario(quiet_s=2.5)
async def pdb_over_job_and_daemons(trial: Trial):
    await trial.nodes(1)
    await trial.job(pod={"app": "j"})
    await trial.workload("ds", "d")
    await trial.settle()
    await trial.add("pdb", "job", {"selector": select("j"), "maxUnavailable": 1})
    await trial.add("pdb", "daemons", {"selector": select(), "minAvailable": "50%"})
    await trial.record("start", "pdb")


@scenario()
async def quota_scopes(trial: Trial):
    high = await trial.add("prio", "high", value=100)
    for name in ("BestEffort", "NotBestEffort", "Terminating", "NotTerminating"):
        await trial.add("quota", name.lower(), {"hard": {"pods": "9"}, "scopes": [name]})
    for operator in ("In", "NotIn", "Exists", "DoesNotExist"):
        values = {"values": [high["metadata"]["name"]]} if "In" in operator else {}
        await trial.add(
            "quota",
            operator.lower(),
            {
                "hard": {"pods": "9"},
                "scopeSelector": {"matchExpressions": [{"scopeName": "PriorityClass", "operator": operator, **values}]},
            },
        )
    await trial.settle()
    await trial.pod("plain")
    await trial.pod("timed", activeDeadlineSeconds=900, containers=[container(cpu="1")])
    await trial.pod("high", priorityClassName=high["metadata"]["name"])
    await trial.record("three", "quota")
    await trial.delete("pod", "timed")
    await trial.record("two", "quota")


@scenario()
async def quota_pod_sums(trial: Trial):
    await trial.pod(
        "p",
        initContainers=[
            {**container(name="side", cpu="300m", memory="1Gi"), "restartPolicy": "Always"},
            container(name="init", cpu="2", memory="1M"),
        ],
        containers=[container(cpu="500m", memory="100Mi"), container(name="d", cpu="250m", memory="1G")],
        image="stuck",
    )
    await trial.add(
        "quota",
        "q",
        {
            "hard": {
                "requests.cpu": "9",
                "memory": "9Gi",
                "limits.cpu": "9",
                "requests.example.com/gpu": "1",
                "requests.ephemeral-storage": "1Gi",
            }
        },
    )
    await trial.record("sums", "quota")


@scenario()
async def quota_ended_pods(trial: Trial):
    await trial.add("quota", "q", {"hard": {"pods": "1", "count/pods": "2"}})
    await trial.settle()
    await trial.pod("p")
    await trial.settle()
    await trial.attempt("second", trial.pod("q"))
    await trial.report("p", code=0)
    await trial.record("ended", "quota")
    await trial.attempt("second again", trial.pod("q"))
    await trial.record("two", "quota")


@scenario()
async def quota_services_and_claims(trial: Trial):
    hard = (
        "services",
        "services.nodeports",
        "services.loadbalancers",
        "persistentvolumeclaims",
        "count/deployments.apps",
        "configmaps",
        "secrets",
    )
    await trial.add(
        "quota",
        "q",
        {
            "hard": {
                **dict.fromkeys(hard, "9"),
                "requests.storage": "9Gi",
                "gold.storageclass.storage.k8s.io/requests.storage": "9Gi",
            }
        },
    )
    await trial.settle()
    await trial.add("svc", "a", {"type": "NodePort", "ports": [{"name": "a", "port": 1}, {"name": "b", "port": 2}]})
    await trial.add(
        "svc", "b", {"type": "LoadBalancer", "allocateLoadBalancerNodePorts": False, "ports": [{"port": 1}]}
    )
    await trial.add(
        "pvc",
        "c",
        {
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": "gold",
            "resources": {"requests": {"storage": "1500Mi"}},
        },
    )
    await trial.workload("deploy", "d", 0)
    await trial.record("created", "quota")
    await trial.set("svc", "a", type="ClusterIP")
    await trial.delete("pvc", "c")
    await trial.delete("deploy", "d")
    await trial.record("fewer", "quota")


@scenario()
async def quota_below_usage(trial: Trial):
    await trial.workload("rs", "r", 3)
    await trial.settle()
    await trial.add("quota", "q", {"hard": {"pods": "1", "secrets": "1"}})
    await trial.record("over", "quota")
    await trial.set("quota", "q", hard={"pods": "5", "secrets": None})
    await trial.record("raised", "quota")
