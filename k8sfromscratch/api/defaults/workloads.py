"""Sets the defaults of Deployments, ReplicaSets, StatefulSets, DaemonSets, Jobs, CronJobs and autoscalers."""

from k8sfromscratch.api.defaults import pods, volumes
from k8sfromscratch.api.defaults.fill import get_or_create, iterate_objects, set_if_absent, set_if_empty
from k8sfromscratch.api.objects import Object, metadata_of

REVISION_HISTORY_LIMIT = 10
PROGRESS_DEADLINE_S = 600
BACKOFF_LIMIT = 6
UNLIMITED = 2**31 - 1


def set_deployment_defaults(obj: Object) -> None:
    spec = get_or_create(obj, "spec")
    pods.set_pod_template_defaults(spec)
    set_if_absent(
        spec, replicas=1, revisionHistoryLimit=REVISION_HISTORY_LIMIT, progressDeadlineSeconds=PROGRESS_DEADLINE_S
    )
    strategy = get_or_create(spec, "strategy")
    set_if_empty(strategy, type="RollingUpdate")
    if strategy["type"] == "RollingUpdate":
        set_if_absent(get_or_create(strategy, "rollingUpdate"), maxUnavailable="25%", maxSurge="25%")


def set_replica_set_defaults(obj: Object) -> None:
    spec = get_or_create(obj, "spec")
    pods.set_pod_template_defaults(spec)
    set_if_absent(spec, replicas=1)


def set_replication_controller_defaults(obj: Object) -> None:
    spec = get_or_create(obj, "spec")
    if spec.get("template") is not None:
        pods.set_pod_template_defaults(spec)
    labels = metadata_of(spec.get("template") or {}).get("labels")
    if labels:
        set_if_empty(spec, selector=dict(labels))
        set_if_empty(get_or_create(obj, "metadata"), labels=dict(labels))
    set_if_absent(spec, replicas=1)


def set_stateful_set_defaults(obj: Object) -> None:
    spec = get_or_create(obj, "spec")
    pods.set_pod_template_defaults(spec)
    set_if_empty(spec, podManagementPolicy="OrderedReady")
    strategy = get_or_create(spec, "updateStrategy")
    if not strategy.get("type"):
        strategy["type"] = "RollingUpdate"
        get_or_create(strategy, "rollingUpdate")
    # If the user sets only the type, the parameters remain absent. The controller uses the same values.
    if strategy["type"] == "RollingUpdate" and strategy.get("rollingUpdate") is not None:
        set_if_absent(strategy["rollingUpdate"], partition=0, maxUnavailable=1)
    set_if_empty(get_or_create(spec, "persistentVolumeClaimRetentionPolicy"), whenDeleted="Retain", whenScaled="Retain")
    set_if_absent(spec, replicas=1, revisionHistoryLimit=REVISION_HISTORY_LIMIT)
    for claim in iterate_objects(spec, "volumeClaimTemplates"):
        set_if_empty(claim, apiVersion="v1", kind="PersistentVolumeClaim")
        volumes.set_persistent_volume_claim_defaults(claim)


def set_daemon_set_defaults(obj: Object) -> None:
    spec = get_or_create(obj, "spec")
    pods.set_pod_template_defaults(spec)
    strategy = get_or_create(spec, "updateStrategy")
    set_if_empty(strategy, type="RollingUpdate")
    if strategy["type"] == "RollingUpdate":
        set_if_absent(get_or_create(strategy, "rollingUpdate"), maxUnavailable=1, maxSurge=0)
    set_if_absent(spec, revisionHistoryLimit=REVISION_HISTORY_LIMIT)


def set_job_defaults(obj: Object) -> None:
    spec = get_or_create(obj, "spec")
    pods.set_pod_template_defaults(spec)
    if "completions" not in spec and "parallelism" not in spec:
        spec["completions"] = 1
    set_if_absent(
        spec,
        parallelism=1,
        backoffLimit=UNLIMITED if "backoffLimitPerIndex" in spec else BACKOFF_LIMIT,
        completionMode="NonIndexed",
        suspend=False,
        manualSelector=False,
        podReplacementPolicy="Failed" if "podFailurePolicy" in spec else "TerminatingOrFailed",
    )
    _set_failure_policy_defaults(spec)


def _set_failure_policy_defaults(spec: Object) -> None:
    for rule in iterate_objects(spec.get("podFailurePolicy") or {}, "rules"):
        for pattern in iterate_objects(rule, "onPodConditions"):
            set_if_empty(pattern, status="True")


def set_cron_job_defaults(obj: Object) -> None:
    spec = get_or_create(obj, "spec")
    job = get_or_create(get_or_create(spec, "jobTemplate"), "spec")
    pods.set_pod_template_defaults(job)
    _set_failure_policy_defaults(job)
    set_if_empty(spec, concurrencyPolicy="Allow")
    set_if_absent(spec, suspend=False, successfulJobsHistoryLimit=3, failedJobsHistoryLimit=1)


def set_pod_template_defaults(obj: Object) -> None:
    pods.set_pod_template_defaults(obj)


# -- horizontal pod autoscalers

CPU_UTILIZATION_PERCENT = 80


def set_horizontal_pod_autoscaler_defaults(obj: Object) -> None:
    spec = get_or_create(obj, "spec")
    set_if_absent(spec, minReplicas=1)
    target = {"type": "Utilization", "averageUtilization": CPU_UTILIZATION_PERCENT}
    set_if_empty(spec, metrics=[{"type": "Resource", "resource": {"name": "cpu", "target": target}}])
    behavior = spec.get("behavior") or {}
    if behavior:
        pods_or_percent = [
            {"type": "Pods", "value": 4, "periodSeconds": 15},
            {"type": "Percent", "value": 100, "periodSeconds": 15},
        ]
        set_if_absent(
            get_or_create(behavior, "scaleUp"),
            stabilizationWindowSeconds=0,
            selectPolicy="Max",
            policies=pods_or_percent,
        )
        set_if_absent(
            get_or_create(behavior, "scaleDown"),
            selectPolicy="Max",
            policies=[{"type": "Percent", "value": 100, "periodSeconds": 15}],
        )


def set_horizontal_pod_autoscaler_v1_defaults(obj: Object) -> None:
    set_if_absent(get_or_create(obj, "spec"), minReplicas=1)
