"""Explains workloads: why they have no pods, or which pod has a problem. Also Jobs, CronJobs and autoscalers."""

from k8sfromscratch.api.conditions import condition_of, conditions_of, is_condition_true
from k8sfromscratch.api.objects import Object, is_deleting, spec_of, status_of
from k8sfromscratch.api.registry import DAEMON_SETS, DEPLOYMENTS, JOBS, PODS, REPLICA_SETS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.core import objects
from k8sfromscratch.tools.explain.pods import explain_pod
from k8sfromscratch.tools.explain.rejections import explain_rejection
from k8sfromscratch.tools.explain.types import Explanation, Snapshot, as_sentence, describe_count


def explain_workload(resource: Resource, workload: Object, snapshot: Snapshot) -> Explanation:
    """Explains a Deployment, ReplicaSet, ReplicationController, StatefulSet or DaemonSet."""
    subject, spec, status = (
        f"{resource.kind} {objects.name(workload)}",
        spec_of(workload),
        status_of(workload),
    )
    wanted = status.get("desiredNumberScheduled", 0) if resource == DAEMON_SETS else spec.get("replicas", 1)
    if not wanted:
        if resource == DAEMON_SETS:
            cause = f"{subject} runs no pods, because no node matches its node selector, affinity and tolerations."
            return Explanation(cause, "Correct these fields of the pod template, or label a node.")
        command = f"kubectl scale {resource.singular} {objects.name(workload)} --replicas=1"
        return Explanation(f"{subject} runs no pods, because its number of replicas is 0.", f"Run `{command}`.")
    creators = _find_creators(resource, workload, snapshot)
    pods = [pod for creator in creators for pod in _pods_of(creator, snapshot)]
    ready = sum(objects.is_pod_ready(pod) and not is_deleting(pod) for pod in pods)
    for creator in creators:
        if message := _find_rejection(creator, snapshot):
            rejection = explain_rejection(message)
            cause = f"{subject} has {ready} of {wanted} ready pods, because {rejection.cause}."
            return Explanation(cause, rejection.remedy, (as_sentence(message),))
    for pod in sorted(pods, key=objects.created_at, reverse=True):
        if (explanation := explain_pod(pod, snapshot)).remedy:
            cause = f"{subject} has {ready} of {wanted} ready pods. {explanation.cause}"
            return Explanation(cause, explanation.remedy, explanation.details, explanation.nodes)
    if spec.get("paused"):
        command = f"kubectl rollout resume deployment {objects.name(workload)}"
        return Explanation(f"The rollout of {subject} is paused, so changes have no effect.", f"Run `{command}`.")
    if ready < wanted:
        cause = f"{subject} has {ready} of {wanted} ready pods, and its controller has not created the others yet."
        return Explanation(cause, "Wait for some seconds, then check kube-controller-manager.")
    return Explanation(f"{subject} has all of its {describe_count(wanted, 'pod')}, and they are ready.")


def explain_job(job: Object, snapshot: Snapshot) -> Explanation:
    name, spec = objects.name(job), spec_of(job)
    if is_condition_true(job, "Complete"):
        return Explanation(f"Job {name} has completed.")
    for kind in ("Failed", "FailureTarget"):
        failed = condition_of(job, kind)
        if failed is not None and failed["status"] == "True":
            return _explain_failed_job(job, failed, snapshot)
    if spec.get("suspend"):
        command = f'kubectl patch job {name} --type=merge --patch=\'{{"spec":{{"suspend":false}}}}\''
        return Explanation(f"Job {name} runs no pods, because it is suspended.", f"Run `{command}`.")
    if message := _find_rejection(job, snapshot):
        rejection = explain_rejection(message)
        return Explanation(f"Job {name} has no pods, because {rejection.cause}.", rejection.remedy)
    for pod in sorted(_pods_of(job, snapshot), key=objects.created_at, reverse=True):
        if (explanation := explain_pod(pod, snapshot)).remedy:
            return Explanation(
                f"Job {name} has not completed. {explanation.cause}",
                explanation.remedy,
                explanation.details,
                explanation.nodes,
            )
    return Explanation(f"Job {name} is running.")


def _explain_failed_job(job: Object, failed: Object, snapshot: Snapshot) -> Explanation:
    name, spec, reason = objects.name(job), spec_of(job), failed.get("reason") or "no reason"
    if reason == "DeadlineExceeded":
        limit = f"{spec['activeDeadlineSeconds']} s" if spec.get("activeDeadlineSeconds") else "its time limit"
        cause = f"Job {name} failed, because it ran longer than {limit} (activeDeadlineSeconds)."
        return Explanation(cause, "Create the Job again with a longer deadline, or make its program faster.")
    cause = f"Job {name} failed ({reason}): {as_sentence(failed.get('message') or 'no details')}"
    pods = [pod for pod in _pods_of(job, snapshot) if status_of(pod).get("phase") == "Failed"]
    if not pods:
        return Explanation(cause, "Look at the events of the Job, and create it again.")
    last = explain_pod(max(pods, key=objects.created_at), snapshot)
    return Explanation(cause, last.remedy, (last.cause, *last.details))


def explain_cron_job(cron_job: Object, snapshot: Snapshot) -> Explanation:
    name, spec, status = objects.name(cron_job), spec_of(cron_job), status_of(cron_job)
    if spec.get("suspend"):
        command = f'kubectl patch cronjob {name} --type=merge --patch=\'{{"spec":{{"suspend":false}}}}\''
        return Explanation(f"CronJob {name} creates no Jobs, because it is suspended.", f"Run `{command}`.")
    problem = next(snapshot.events(cron_job), {})
    if problem.get("type") == "Warning":
        cause = f"CronJob {name} has a problem ({problem.get('reason')}): {as_sentence(problem.get('message') or '')}"
        return Explanation(cause, "Correct its schedule, time zone or job template.")
    if status.get("active") and spec.get("concurrencyPolicy") == "Forbid":
        running = status["active"][0].get("name")
        cause = f"CronJob {name} creates no new Job before {running} ends, because its concurrencyPolicy is Forbid."
        return Explanation(cause, f"Run `kfs why job/{running}`.")
    jobs = [job for job in snapshot.list(JOBS, objects.namespace(cron_job)) if objects.is_controlled_by(job, cron_job)]
    if jobs and (last := explain_job(max(jobs, key=objects.created_at), snapshot)).remedy:
        return Explanation(f"The last Job of CronJob {name} has a problem. {last.cause}", last.remedy, last.details)
    last_time = status.get("lastScheduleTime")
    when = f"It last ran at {last_time}" if last_time else "It has not run yet"
    return Explanation(f"CronJob {name} follows its schedule `{spec.get('schedule')}`. {when}.")


def explain_autoscaler(autoscaler: Object, snapshot: Snapshot) -> Explanation:
    name, status = objects.name(autoscaler), status_of(autoscaler)
    target = spec_of(autoscaler).get("scaleTargetRef") or {}
    scaled = f"{target.get('kind')} {target.get('name')}"
    conditions = {
        kind: condition_of(autoscaler, kind) or {} for kind in ("AbleToScale", "ScalingActive", "ScalingLimited")
    }
    for kind in ("AbleToScale", "ScalingActive"):
        condition = conditions[kind]
        if condition.get("status") == "False":
            message = as_sentence(condition.get("message") or condition.get("reason") or "no details")
            cause = f"HorizontalPodAutoscaler {name} does not change the size of {scaled}: {message}"
            return Explanation(cause, _suggest_for_autoscaler(str(condition.get("reason")), message, scaled))
    if not conditions["ScalingActive"]:
        cause = f"HorizontalPodAutoscaler {name} has not read any metrics yet."
        return Explanation(cause, "Wait for 15 seconds, then check kube-controller-manager.")
    limited = conditions["ScalingLimited"]
    if limited.get("status") == "True":
        cause = f"HorizontalPodAutoscaler {name} is at a limit: {as_sentence(limited.get('message') or '')}"
        return Explanation(cause, "Change minReplicas, maxReplicas or the behavior, if another size is better.")
    size = describe_count(int(status.get("desiredReplicas") or 0), "replica")
    details = tuple(as_sentence(c.get("message") or "") for c in conditions_of(autoscaler))
    return Explanation(f"HorizontalPodAutoscaler {name} keeps {scaled} at {size}.", details=details)


def _suggest_for_autoscaler(reason: str, message: str, scaled: str) -> str:
    if "missing request for" in message:
        return f"Set resources.requests in the containers of {scaled}: the target is a share of the requests."
    if reason == "ScalingDisabled":
        return f"Set the number of replicas of {scaled} to at least 1."
    if reason == "FailedGetScale":
        return f"Create {scaled}, or correct scaleTargetRef."
    if "metrics" in message:
        return "Check that the metrics server runs and that the pods are ready: `kubectl top pods`."
    return "Correct the autoscaler's spec."


def _find_creators(resource: Resource, workload: Object, snapshot: Snapshot) -> list[Object]:
    """Returns the objects that create the workload's pods: the ReplicaSets of a Deployment, or the workload itself."""
    if resource != DEPLOYMENTS:
        return [workload]
    owned = snapshot.list(REPLICA_SETS, objects.namespace(workload))
    return [each for each in owned if objects.is_controlled_by(each, workload) and spec_of(each).get("replicas")]


def _pods_of(creator: Object, snapshot: Snapshot) -> list[Object]:
    return [pod for pod in snapshot.list(PODS, objects.namespace(creator)) if objects.is_controlled_by(pod, creator)]


def _find_rejection(creator: Object, snapshot: Snapshot) -> str:
    """Returns the apiserver's error if it rejected the creator's latest pod, or an empty string."""
    latest = next(snapshot.events(creator, "FailedCreate", "SuccessfulCreate"), {})
    if latest.get("reason") == "FailedCreate":
        return str(latest.get("message") or "").removeprefix("Error creating: ")
    condition = condition_of(creator, "ReplicaFailure") or {}
    return str(condition.get("message") or "") if condition.get("status") == "True" else ""
