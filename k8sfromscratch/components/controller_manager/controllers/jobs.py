"""Controllers for Jobs: running them, creating them from CronJobs, and deleting finished ones."""

from collections.abc import Iterable
from datetime import datetime

from k8sfromscratch.api.cron import find_zone
from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.registry import CRON_JOBS, JOBS, PODS
from k8sfromscratch.components.controller_manager.controller import (
    BY_CONTROLLER,
    BY_JOB,
    Context,
    Controller,
    Trigger,
    candidates,
    count_dependents,
    decide,
    dependent_keys,
    own_key,
)
from k8sfromscratch.components.controller_manager.decisions.jobs import cronjob, job, job_pods, ttl_after_finished
from k8sfromscratch.components.controller_manager.decisions.jobs.job_backoff import Streak, update_streak
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import Plan


def ttl_after_finished_controller(context: Context) -> Controller:
    jobs = context.informer(JOBS)

    async def plan(key: str, now: datetime) -> Plan:
        return ttl_after_finished.plan(jobs.store.get(key), now)

    return Controller("ttl-after-finished-controller", plan, (Trigger(jobs, own_key),))


def job_controller(context: Context) -> Controller:
    jobs, pods = context.informer(JOBS), context.informer(PODS)
    streaks: dict[str, Streak] = {}

    def stray_keys(old: Object | None, new: Object | None) -> Iterable[str]:
        name = job_pods.job_name(new) if new is not None else None
        return (f"{objects.namespace(new)}/{name}",) if new is not None and name else ()

    async def plan(key: str, now: datetime) -> Plan:
        current_job = jobs.store.get(key)
        strays = [
            pod
            for pod in pods.store.by_index(BY_JOB, key)
            if current_job is None or not objects.is_controlled_by(pod, current_job)
        ]
        streak = streaks.pop(key, Streak())
        if current_job is None:
            return await decide(job.plan, None, (), strays, streak, now)
        if ttl_after_finished.finished_at(current_job) is None:
            owned = pods.store.by_index(BY_CONTROLLER, objects.uid(current_job))
            streak = streaks[key] = update_streak(streak, current_job, owned)
        return await decide(job.plan, current_job, candidates(pods, current_job), strays, streak, now)

    triggers = (Trigger(jobs, own_key), Trigger(pods, dependent_keys(JOBS, jobs)), Trigger(pods, stray_keys))
    return Controller("job-controller", plan, triggers, count_inputs=count_dependents(jobs, pods))


def cronjob_controller(context: Context) -> Controller:
    cron_jobs, jobs = context.informer(CRON_JOBS), context.informer(JOBS)

    async def plan(key: str, now: datetime) -> Plan:
        cron_job = cron_jobs.store.get(key)
        if cron_job is None:
            return Plan()
        return await decide(
            cronjob.plan,
            cron_job,
            jobs.store.by_index(BY_CONTROLLER, objects.uid(cron_job)),
            find_zone(spec_of(cron_job).get("timeZone")),
            now,
        )

    return Controller(
        "cronjob-controller", plan, (Trigger(cron_jobs, own_key), Trigger(jobs, dependent_keys(CRON_JOBS, cron_jobs)))
    )
