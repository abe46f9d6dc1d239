"""Jobs and CronJobs. Upstream's Job controller collects changes for a second, so quiet lasts longer here."""

from tests.support.oracle.objects import owner
from tests.support.oracle.trial import Trial, scenario

job = scenario(quiet_s=2.5)
LONG_AGO_S = 3000  # a failure of this age causes no more delay


async def end(trial: Trial, code, label=None, only="job", **which):
    await trial.until(lambda: trial.pods(**which))
    await trial.settle()
    await trial.report(trial.pods(**which)[0], code=code, age_s=LONG_AGO_S)
    await trial.record(label or f"exit {code} {which}", only)


@job
async def job_completes(trial: Trial):
    await trial.job(completions=3, parallelism=2)
    await trial.record("start")
    for _ in range(3):
        await end(trial, 0, only=None)


@job
async def job_backoff_limit(trial: Trial):
    await trial.job(backoffLimit=1)
    await end(trial, 1)
    await end(trial, 1, only=None)


@job
async def job_failure_ends_other_pods(trial: Trial):
    await trial.job(backoffLimit=0, completions=3, parallelism=3)
    trial.is_holding = True
    await end(trial, 1)
    trial.is_holding = False
    await trial.record("others ended", wait_s=1)


@job
async def job_restarts_on_failure(trial: Trial):
    await trial.job(backoffLimit=2, pod={"restartPolicy": "OnFailure"})
    await trial.settle()
    for restarts in (1, 2, 7):
        for name in trial.pods():
            await trial.report(name, restarts=restarts)
        await trial.record(f"{restarts} restarts", "job")


@job
async def job_backoff_zero_on_failure(trial: Trial):
    await trial.job(backoffLimit=0, pod={"restartPolicy": "OnFailure"})
    await trial.record("starts", "job")
    await end(trial, 0)


@job
async def job_work_queue(trial: Trial):
    await trial.job(parallelism=3)
    for code in (0, 1, 0):
        await end(trial, code)


@job
async def job_nothing_to_do(trial: Trial):
    await trial.job("none", completions=0)
    await trial.job("stopped", parallelism=0, completions=1)
    await trial.record("start")


@job
async def job_suspend(trial: Trial):
    await trial.job(completions=2, parallelism=2, suspend=True)
    await trial.record("created")
    for suspend in (False, True, False):
        await trial.set("job", "j", suspend=suspend)
        await trial.record(f"suspend {suspend}", "job")


@scenario(is_alone=True, quiet_s=2.5)
async def job_deadline(trial: Trial):
    await trial.nodes(1)
    await trial.job(activeDeadlineSeconds=4, completions=2, parallelism=2)
    await trial.record("late", wait_s=6)


@job
async def job_deadline_while_suspended(trial: Trial):
    await trial.job(activeDeadlineSeconds=3, suspend=True)
    await trial.record("suspended", wait_s=5)


@job
async def job_deleted_pod(trial: Trial):
    await trial.job(backoffLimit=0)
    await trial.settle()
    trial.is_holding = True
    await trial.delete("pod", trial.pods()[0])
    await trial.record("terminating", "job")
    trial.note("new pods", len(trial.pods()))


@job
async def job_replacement_policy_failed(trial: Trial):
    await trial.job(podReplacementPolicy="Failed")
    await trial.settle()
    trial.is_holding = True
    await trial.delete("pod", trial.pods()[0])
    await trial.record("terminating")
    trial.is_holding = False
    await trial.record("replaced", "job", wait_s=13)


@job
async def job_delay_after_removed_pod(trial: Trial):
    await trial.job()
    await trial.settle()
    name = trial.pods()[0]
    await trial.report(name, code=1, age_s=-LONG_AGO_S)  # in the future, so that the delay outlasts a slow recording
    await trial.delete("pod", name)
    await trial.settle(3)
    trial.note("pods some seconds after the failure", len(trial.pods()))


@job
async def job_indexed(trial: Trial):
    await trial.job(completionMode="Indexed", completions=4, parallelism=3)
    await trial.record("start")
    for index, code in ((2, 0), (0, 1), (0, 0), (3, 0), (1, 0)):
        await end(trial, code, index=index)


@job
async def job_indexed_shrinks(trial: Trial):
    await trial.job(completionMode="Indexed", completions=3, parallelism=3)
    await end(trial, 1, index=0)
    await trial.set("job", "j", completions=2, parallelism=2)
    await trial.record("two", "job")
    trial.note("running", trial.pods())


@job
async def job_indexed_grows(trial: Trial):
    await trial.job(completionMode="Indexed", completions=2, parallelism=2)
    await end(trial, 0, index=1)
    await trial.set("job", "j", completions=4, parallelism=4)
    await trial.record("four", "job")
    trial.note("running", trial.pods())


@job
async def job_indexed_names(trial: Trial):
    await trial.job("j" * 58, completionMode="Indexed", completions=1, pod={"subdomain": "s"})
    await trial.job("k", completionMode="Indexed", completions=1, pod={"hostname": "own"})
    await trial.settle()
    trial.note("names", [(name, trial.all("pod")[name]["spec"]["hostname"]) for name in trial.pods()])


@job
async def job_limit_per_index(trial: Trial):
    await trial.job(completionMode="Indexed", completions=2, parallelism=2, backoffLimitPerIndex=1)
    await end(trial, 1, index=0, only=None)
    await end(trial, 1, index=0)
    await end(trial, 0, index=1, only=None)


@job
async def job_failure_policy(trial: Trial):
    rules = [
        {"action": "Ignore", "onExitCodes": {"operator": "In", "values": [3]}},
        {"action": "FailJob", "onExitCodes": {"operator": "NotIn", "values": [1], "containerName": "c"}},
    ]
    await trial.job(podFailurePolicy={"rules": rules})
    for code in (3, 1, 42):
        await end(trial, code)


@job
async def job_ignores_eviction(trial: Trial):
    await trial.job(
        backoffLimit=0,
        podFailurePolicy={"rules": [{"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}]},
    )
    await trial.settle()
    await trial.evict(trial.pods()[0])
    await trial.record("replaced", "job", wait_s=13)


@job
async def job_fail_index(trial: Trial):
    rules = [
        {"action": "FailIndex", "onExitCodes": {"operator": "In", "values": [42]}},
        {"action": "Ignore", "onExitCodes": {"operator": "In", "values": [3]}},
    ]
    await trial.job(
        completionMode="Indexed",
        completions=2,
        parallelism=2,
        backoffLimitPerIndex=3,
        podFailurePolicy={"rules": rules},
    )
    await end(trial, 3, index=1, only=None)
    await end(trial, 42, index=0)
    await end(trial, 0, index=1)


@job
async def job_success_policy(trial: Trial):
    await trial.job(
        completionMode="Indexed",
        completions=4,
        parallelism=4,
        successPolicy={"rules": [{"succeededIndexes": "0,2-3", "succeededCount": 2}]},
    )
    for index in (1, 0, 3):
        await end(trial, 0, index=index)


@job
async def job_success_policy_after_failed_index(trial: Trial):
    await trial.job(
        completionMode="Indexed",
        completions=2,
        parallelism=2,
        backoffLimitPerIndex=0,
        successPolicy={"rules": [{"succeededCount": 1}]},
    )
    await end(trial, 1, index=0)
    await end(trial, 0, index=1)


@job
async def job_ttl(trial: Trial):
    await trial.job(ttlSecondsAfterFinished=600)
    await end(trial, 0)
    await trial.set("job", "j", ttlSecondsAfterFinished=0)
    await trial.record("gone")


@job
async def job_managed_by(trial: Trial):
    await trial.job(managedBy="example.com/other")
    await trial.record("untouched")


@job
async def job_deleted_with_orphans(trial: Trial):
    await trial.job()
    await trial.settle()
    await trial.delete("job", "j", "Orphan")
    await trial.record("pod stays")


@job
async def job_under_quota(trial: Trial):
    await trial.add("quota", "q", {"hard": {"pods": "1"}})
    await trial.settle()
    await trial.job(completions=2, parallelism=2)
    await trial.record("one of two", "job quota", wait_s=4)


async def cron(trial: Trial, schedule="0 0 * * *", days=3, **spec):
    """Creates a CronJob whose last run was some days ago, so that one is due."""
    created = await trial.add(
        "cron",
        "c",
        {
            "schedule": schedule,
            "suspend": True,
            "jobTemplate": {"metadata": {"labels": {"x": "y"}}, "spec": trial.job_spec()},
            **spec,
        },
    )
    await trial.patch(
        "cron",
        "c",
        "status",
        status={"lastScheduleTime": trial.world.kubelet.format_ago(days * 86400)[:11] + "00:00:00Z"},
    )
    await trial.set("cron", "c", suspend=False)
    return created


async def next_run(trial: Trial, minute):
    await trial.set("cron", "c", schedule=f"{minute} 0 * * *")
    await trial.patch("cron", "c", metadata={"labels": {"minute": str(minute)}})
    await trial.settle()


def times(trial: Trial):
    trial.note("times", [str(obj.get("status", {}).get("lastScheduleTime"))[11:] for obj in trial.all("cron").values()])


@job
async def cron_catches_up_once(trial: Trial):
    await cron(trial)
    await trial.record("one Job", "cron job")
    times(trial)
    await end(trial, 0, only="cron")


@job
async def cron_forbid(trial: Trial):
    await cron(trial, concurrencyPolicy="Forbid")
    await trial.settle()
    await next_run(trial, 1)
    await trial.record("forbidden", "cron job")
    await end(trial, 0, only="cron job")


@job
async def cron_replace(trial: Trial):
    await cron(trial, concurrencyPolicy="Replace")
    await trial.settle()
    await next_run(trial, 1)
    await trial.record("replaced", "cron job")


@job
async def cron_history(trial: Trial):
    await cron(
        trial,
        successfulJobsHistoryLimit=1,
        failedJobsHistoryLimit=0,
        jobTemplate={"spec": trial.job_spec(backoffLimit=0)},
    )
    for minute, code in ((1, 0), (2, 1), (3, 0)):
        await end(trial, code, only="cron")
        trial.note("jobs", sorted(trial.all("job")))
        await next_run(trial, minute)


@job
async def cron_too_late(trial: Trial):
    await cron(trial, startingDeadlineSeconds=30)
    await trial.record("no Job", "cron job")


@job
async def cron_many_missed(trial: Trial):
    await cron(trial, days=200)
    await trial.record("one Job", "cron job")


@job
async def cron_day_of_month_or_week(trial: Trial):
    for name, schedule in (
        ("a", "0 0 13 * 1"),
        ("b", "0 0 */2 * 1"),
        ("c", "0 0 * * MON-WED"),
        ("d", "@weekly"),
        ("e", "0 0 31 * ?"),
        ("f", "@every 100h"),
    ):
        await trial.add(
            "cron", name, {"schedule": schedule, "suspend": True, "jobTemplate": {"spec": trial.job_spec(suspend=True)}}
        )
        await trial.patch(
            "cron",
            name,
            "status",
            status={"lastScheduleTime": trial.world.kubelet.format_ago(70 * 86400)[:11] + "00:00:00Z"},
        )
        await trial.set("cron", name, suspend=False)
    await trial.settle()
    trial.note("jobs", sorted(trial.all("job")))


@job
async def cron_active_job_deleted(trial: Trial):
    await cron(trial, concurrencyPolicy="Forbid")
    await trial.settle()
    await trial.delete("job", next(iter(trial.all("job"))))
    await trial.record("not again", "cron job")


@job
async def cron_job_started_by_hand(trial: Trial):
    created = await trial.add(
        "cron", "c", {"schedule": "0 0 1 1 *", "concurrencyPolicy": "Forbid", "jobTemplate": {"spec": trial.job_spec()}}
    )
    await trial.add("job", "manual", trial.job_spec(), {"ownerReferences": [owner(created, controller=True)]})
    await trial.record("running", "cron")
    await end(trial, 0, only="cron")
