"""The plans of a CronJob."""

from datetime import UTC, timedelta, timezone

import pytest

from k8sfromscratch.components.controller_manager.decisions.jobs import cronjob
from k8sfromscratch.core.plan import Create, Delete, Emit


def cron_job(make, schedule="*/10 * * * *", *, age_s=1000.0, status=None, **spec):
    template = {
        "metadata": {"labels": {"app": "tick"}},
        "spec": {"template": {"spec": {"restartPolicy": "Never", "containers": []}}},
    }
    body = {"schedule": schedule, "jobTemplate": template, "concurrencyPolicy": "Allow", **spec}
    return {
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "metadata": make.meta("tick", age_s=age_s),
        "spec": body,
        "status": status or {},
    }


def job_of(make, name, *, ended=None, completed=None, age_s=600):
    status = {"conditions": [{"type": ended, "status": "True"}]} if ended else {}
    if completed:
        status["completionTime"] = completed
    return {"metadata": make.meta(name, age_s=age_s), "status": status}


def run(make, obj, jobs=(), after_s=0.0):
    return cronjob.plan(obj, list(jobs), UTC, make.later(after_s))


def test_a_due_minute_creates_a_job_with_a_unique_name(make):
    plan = run(make, cron_job(make, age_s=300), after_s=1)
    (create,) = plan.steps
    assert isinstance(create, Create)
    assert create.object["metadata"]["name"] == f"tick-{int(make.now.timestamp()) // 60}"
    assert create.object["metadata"]["annotations"] == {"batch.kubernetes.io/cronjob-scheduled-timestamp": make.at(0)}
    assert create.object["metadata"]["labels"] == {"app": "tick"}
    assert plan.requeue_after_s == 599
    (update,) = plan.conclude(())
    assert update.object["status"] == {"lastScheduleTime": make.at(0)}
    assert plan.conclude(("refused",)) == (), "what was not started is still due"


def test_a_minute_creates_only_one_job(make):
    assert run(make, cron_job(make, status={"lastScheduleTime": make.at(0)}), after_s=30).steps == ()
    there = job_of(make, f"tick-{int(make.now.timestamp()) // 60}")
    there["metadata"]["annotations"] = {cronjob.SCHEDULED_TIMESTAMP: make.at(0)}
    assert run(make, cron_job(make), [there], after_s=30).steps == ()


def test_only_the_latest_missed_minute_is_started(make):
    plan = run(make, cron_job(make, "* * * * *", age_s=86400), after_s=5)
    warning, create = plan.steps
    assert isinstance(warning, Emit) and warning.reason == "TooManyMissedTimes"
    assert create.object["metadata"]["annotations"]["batch.kubernetes.io/cronjob-scheduled-timestamp"] == make.at(0)


def test_minutes_before_the_deadline_are_skipped(make):
    assert run(make, cron_job(make, startingDeadlineSeconds=60), after_s=61).steps == ()
    assert len(run(make, cron_job(make, startingDeadlineSeconds=60), after_s=59).steps) == 1


@pytest.mark.parametrize("schedule", ["0 */24 * * *", "*/60 * * * *", "@every 1h"])
def test_long_steps_and_intervals_run(make, schedule):
    (create,) = run(make, cron_job(make, schedule, age_s=86400)).steps
    assert isinstance(create, Create)


@pytest.mark.parametrize("spec", [{}, {"startingDeadlineSeconds": 60}, {"startingDeadlineSeconds": 2**63 - 1}])
def test_an_interval_counts_from_the_creation_and_then_from_the_last_run(make, spec):
    obj = cron_job(make, "@every 1h", age_s=1000, **spec)
    early = run(make, obj)
    assert (early.steps, early.requeue_after_s) == ((), 2600)
    due = run(make, obj, after_s=2605)
    (update,) = due.conclude(())
    assert (update.object["status"], due.requeue_after_s) == ({"lastScheduleTime": make.at(2600)}, 3595)
    after = run(make, update.object, after_s=2700)
    assert (after.steps, after.requeue_after_s) == ((), 3500)


def test_an_interval_continues_after_a_run_that_missed_its_deadline(make):
    late = run(make, cron_job(make, "@every 1h", age_s=3700, startingDeadlineSeconds=60))
    assert (late.steps, late.requeue_after_s) == ((), 3500)


@pytest.mark.parametrize(("policy", "made", "deleted"), [("Allow", 1, 0), ("Forbid", 0, 0), ("Replace", 1, 1)])
def test_concurrency_policies(make, policy, made, deleted):
    last = job_of(make, "tick-1")
    obj = cron_job(
        make, concurrencyPolicy=policy, status={"active": [{"uid": last["metadata"]["uid"], "name": "tick-1"}]}
    )
    plan = run(make, obj, [last], after_s=1)
    assert sum(isinstance(s, Create) for s in plan.steps) == made
    assert sum(isinstance(s, Delete) for s in plan.steps) == deleted


@pytest.mark.parametrize("policy", ["Allow", "Forbid", "Replace"])
def test_manually_created_jobs_are_ignored(make, policy):
    """`kubectl create job --from=cronjob/tick` makes such a Job."""
    by_hand = job_of(make, "by-hand")
    by_hand["metadata"]["annotations"] = {"cronjob.kubernetes.io/instantiate": "manual"}
    plan = run(make, cron_job(make, concurrencyPolicy=policy), [by_hand], after_s=1)
    event, create = plan.steps
    assert event.reason == "UnexpectedJob" and isinstance(create, Create)
    (update,) = plan.conclude(())
    assert "active" not in update.object["status"]


def test_a_job_is_listed_after_a_failed_status_update(make):
    """The controller has created the Job, but stopped before it wrote the status."""
    started = run(make, cron_job(make), after_s=1).steps[0].object
    job = {**started, "metadata": {**make.meta(started["metadata"]["name"]), **started["metadata"]}}
    plan = run(make, cron_job(make, concurrencyPolicy="Replace"), [job], after_s=2)
    assert plan.steps == ()
    (update,) = plan.conclude(())
    assert [entry["uid"] for entry in update.object["status"]["active"]] == [job["metadata"]["uid"]]


def test_suspended_and_invalid_cronjobs_create_no_jobs(make):
    assert run(make, cron_job(make, suspend=True), after_s=1).steps == ()
    (warning,) = run(make, cron_job(make, "nonsense"), after_s=1).steps
    assert warning.reason == "UnparseableSchedule"
    (warning,) = cronjob.plan(cron_job(make, timeZone="Mars/North"), [], None, make.now).steps
    assert warning.reason == "UnknownTimeZone"


def test_history_limits_apply_per_result_and_each_end_causes_one_event(make):
    done = [job_of(make, f"done-{i}", ended="Complete", completed=make.at(-i), age_s=100 * i) for i in (1, 2, 3, 4)]
    failed = [job_of(make, f"failed-{i}", ended="Failed", age_s=100 * i) for i in (1, 2)]
    active = [{"uid": done[0]["metadata"]["uid"], "name": "done-1"}]
    obj = cron_job(make, status={"lastScheduleTime": make.at(0), "active": active})
    plan = run(make, obj, [*done, *failed], after_s=1)
    assert [s.name for s in plan.steps if isinstance(s, Delete)] == ["done-4", "failed-2"]
    assert [s.message for s in plan.steps if isinstance(s, Emit)] == ["Saw completed job: done-1, condition: Complete"]
    (update,) = plan.conclude(())
    assert update.object["status"] == {"lastScheduleTime": make.at(0), "lastSuccessfulTime": make.at(-1)}


def test_a_deleted_job_is_reported_but_a_replaced_one_is_not(make):
    last = job_of(make, "tick-1")
    status = {"active": [{"uid": last["metadata"]["uid"], "name": "tick-1"}]}
    obj = cron_job(make, concurrencyPolicy="Replace", status=status)
    assert run(make, obj, after_s=1).steps[0].message == "Active job went missing: tick-1"
    (update,) = run(make, obj, [last], after_s=1).conclude(())
    assert run(make, update.object, after_s=2).steps == ()


def test_the_scheduled_time_of_a_job_is_in_the_time_zone(make):
    (create,) = cronjob.plan(cron_job(make), [], timezone(timedelta(hours=2)), make.later(1)).steps
    assert create.object["metadata"]["annotations"][cronjob.SCHEDULED_TIMESTAMP] == "2026-03-01T14:00:00+02:00"
