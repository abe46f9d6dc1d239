"""HorizontalPodAutoscalers. The planes check them every two seconds and stabilize for as long."""

from tests.support.oracle.objects import container
from tests.support.oracle.trial import Trial, scenario

hpa = scenario(quiet_s=6)
OLD = {"annotations": {"age": "3000"}}


def cpu(percent=50):
    return {
        "type": "Resource",
        "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": percent}},
    }


def queue(name="queue", **target):
    return {
        "type": "External",
        "external": {
            "metric": {"name": name},
            "target": {"type": "Value" if "value" in target else "AverageValue", **target},
        },
    }


async def start(trial: Trial, replicas, metrics, containers=None, strategy=None, **spec):
    await trial.workload(
        "deploy",
        "d",
        replicas,
        pod={"containers": containers or [container(cpu="100m", memory="100Mi")], "meta": OLD},
        strategy=strategy,
    )
    await trial.until(lambda: trial.all("deploy").get("d", {}).get("status", {}).get("readyReplicas", 0) == replicas)
    await trial.add(
        "hpa",
        "h",
        {
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "d"},
            "maxReplicas": 10,
            "metrics": metrics,
            **spec,
        },
    )


async def record(trial: Trial, label):
    await trial.record(label, "hpa", wait_s=1)
    trial.note("replicas", trial.all("deploy")["d"]["spec"]["replicas"])


@hpa
async def hpa_cpu_up_and_down(trial: Trial):
    trial.usage = lambda pod: {"c": {"cpu": "54m"}}
    await start(trial, 2, [cpu()], maxReplicas=5)
    await record(trial, "within the tolerance")
    for usage in ("200m", "1m"):
        trial.usage = lambda pod, usage=usage: {"c": {"cpu": usage}}
        await record(trial, usage)


@hpa
async def hpa_bounds_and_zero(trial: Trial):
    trial.usage = lambda pod: {"c": {"cpu": "50m"}}
    await start(trial, 1, [cpu()], minReplicas=3)
    await record(trial, "minimum")
    await trial.set("deploy", "d", replicas=0)
    await record(trial, "stopped")


@hpa
async def hpa_no_request(trial: Trial):
    trial.usage = lambda pod: {"c": {"cpu": "90m"}, "side": {"cpu": "1m"}}
    await start(trial, 1, [cpu()], [container(cpu="100m"), container(name="side")])
    await record(trial, "no request")


@hpa
async def hpa_missing_pod_metrics(trial: Trial):
    await trial.workload("deploy", "d", 6, pod={"containers": [container(cpu="100m")], "meta": OLD})
    await trial.settle()
    silent = trial.pods()[:2]
    for name in silent:  # they must survive the scaling
        await trial.patch("pod", name, metadata={"annotations": {"controller.kubernetes.io/pod-deletion-cost": "9"}})
    trial.usage = lambda pod: None if pod["metadata"]["name"] in silent else {"c": {"cpu": "5m"}}
    await trial.settle()
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "d"}
    await trial.add("hpa", "h", {"scaleTargetRef": target, "maxReplicas": 10, "metrics": [cpu()]})
    await record(trial, "two pods without metrics")


@hpa
async def hpa_one_metric_fails(trial: Trial):
    trial.external = {"queue": ["10"]}
    await start(trial, 3, [cpu(), queue(averageValue="10")])
    await record(trial, "does not shrink")
    trial.external = {"queue": ["20", "30"]}
    await record(trial, "grows")


@hpa
async def hpa_external_value(trial: Trial):
    trial.external = {"queue": ["150"]}
    await start(
        trial,
        2,
        [queue(value="100")],
        behavior={"scaleUp": {"policies": [{"type": "Pods", "value": 2, "periodSeconds": 600}]}},
    )
    await record(trial, "limited")


@hpa
async def hpa_scale_down_policies(trial: Trial):
    trial.external = {"queue": ["1"]}
    policies = [
        {"type": "Percent", "value": 30, "periodSeconds": 600},
        {"type": "Pods", "value": 1, "periodSeconds": 600},
    ]
    await start(
        trial,
        8,
        [queue(averageValue="10")],
        behavior={"scaleDown": {"stabilizationWindowSeconds": 0, "selectPolicy": "Disabled", "policies": policies}},
    )
    await record(trial, "disabled")
    for choice in ("Min", "Max"):
        await trial.set("hpa", "h", behavior={"scaleDown": {"selectPolicy": choice}})
        await record(trial, choice)


@hpa
async def hpa_in_rolling_update(trial: Trial):
    trial.usage = lambda pod: {"c": {"memory": "45Mi"}} if pod["spec"]["containers"][0]["image"] == "v1" else None
    await start(
        trial,
        1,
        [
            {
                "type": "Resource",
                "resource": {"name": "memory", "target": {"type": "AverageValue", "averageValue": "100Mi"}},
            }
        ],
        strategy={"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}},
    )
    await trial.set_image("deploy", "d", "bad2")
    await record(trial, "the new pod has no metrics")


@hpa
async def hpa_container_without_metrics(trial: Trial):
    trial.usage = lambda pod: {
        "side": {"cpu": "1m"},
        **({} if pod["metadata"]["name"] in trial.pods()[:1] else {"c": {"cpu": "1m"}}),
    }
    metric = {
        "type": "ContainerResource",
        "containerResource": {
            "name": "cpu",
            "container": "c",
            "target": {"type": "Utilization", "averageUtilization": 50},
        },
    }
    await start(trial, 6, [metric], [container(cpu="100m"), container(name="side")])
    await record(trial, "one pod lacks the container's metrics")


@hpa
async def hpa_wrong_targets(trial: Trial):
    trial.usage = lambda pod: {"c": {"cpu": "50m"}}
    await start(trial, 1, [cpu()])
    for name, kind, target in (("twin", "Deployment", "d"), ("absent", "Deployment", "none"), ("kind", "Thing", "d")):
        await trial.add(
            "hpa", name, {"scaleTargetRef": {"apiVersion": "apps/v1", "kind": kind, "name": target}, "maxReplicas": 3}
        )
    await trial.until(lambda: any("HPA" in line and "selector" in line for line in trial.events()))
    await trial.delete("hpa", "twin")
    await record(trial, "wrong")
