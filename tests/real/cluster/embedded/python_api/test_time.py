"""`advance`: what becomes due in the cluster happens, and everything else continues undisturbed."""

import asyncio
from datetime import datetime, timedelta
from itertools import pairwise

from k8sfromscratch import Cluster
from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.times import parse_time
from k8sfromscratch.embedded.python_api import BlockingCluster
from tests.support.cluster.embedded import time

cluster = time.cluster
namespace = time.namespace
CRON_JOB = """
apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec:
  schedule: 0 * * * *
  successfulJobsHistoryLimit: 100
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers: [{name: report, image: busybox}]
"""


def test_a_cron_job_runs_at_each_of_its_times(cluster: BlockingCluster, namespace: str) -> None:
    cluster.apply(CRON_JOB, namespace=namespace)
    now = cluster.advance(hours=25)
    jobs = cluster.list("jobs", namespace=namespace)
    completed = sorted(parse_time(job["status"]["completionTime"]) for job in jobs)
    assert len(completed) == 25
    assert {later - earlier for earlier, later in pairwise(completed)} == {timedelta(hours=1)}
    assert now - completed[-1] < timedelta(hours=1)


def test_a_job_reaches_its_deadline(cluster: BlockingCluster, namespace: str) -> None:
    template = {
        "metadata": {"annotations": {"k8sfromscratch.io/simulated-run-s": "never"}},
        "spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]},
    }
    spec = {"activeDeadlineSeconds": 3600, "template": template}
    cluster.apply(
        {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "slow"}, "spec": spec}, namespace=namespace
    )
    cluster.advance(minutes=59)
    assert condition_of(cluster.get("job/slow", namespace=namespace), "Failed") is None
    cluster.advance(minutes=2)
    failed = condition_of(cluster.get("job/slow", namespace=namespace), "Failed")
    assert failed is not None and failed["reason"] == "DeadlineExceeded"


def test_the_asynchronous_form_returns_the_new_time() -> None:
    async def run() -> tuple[datetime, datetime]:
        async with Cluster(nodes=0) as cluster:
            return await cluster.advance(), await cluster.advance(days=1)

    before, after = asyncio.run(run())
    assert timedelta(days=1) <= after - before < timedelta(days=1, minutes=1)
