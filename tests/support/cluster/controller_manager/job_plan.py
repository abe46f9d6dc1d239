"""Helpers that several tests share. Subject: controller manager, job plan."""

import copy
import itertools

from k8sfromscratch.api.objects import is_deleting
from k8sfromscratch.api.registry import JOBS
from k8sfromscratch.api.validation import validate_update
from k8sfromscratch.components.controller_manager.decisions.jobs import job
from k8sfromscratch.components.controller_manager.decisions.jobs.job_backoff import Streak, update_streak
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import Confirm, Create, Delete, Emit, Patch, Together, Update


def a_job(make, *, parallelism=1, completions=1, status=None, **spec):
    template = {
        "metadata": {"labels": {"app": "batch"}},
        "spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]},
    }
    body = {"parallelism": parallelism, "template": template, "backoffLimit": 6, "completionMode": "NonIndexed", **spec}
    if completions is not None:
        body["completions"] = completions
    metadata = make.meta("work")
    body["selector"] = {"matchLabels": {"batch.kubernetes.io/controller-uid": metadata["uid"]}}
    template["metadata"]["labels"] |= body["selector"]["matchLabels"]
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": body, "status": status or {}}


class World:
    def __init__(self, make, the_job):
        self.make, self.job, self.pods = make, the_job, {}
        self.numbers, self.seconds, self.events = itertools.count(), 0, []
        self.streak, self.is_slow = Streak(), False

    def step(self):
        self.streak = update_streak(self.streak, self.job, list(self.pods.values()))
        plan = job.plan(self.job, list(self.pods.values()), (), self.streak, self.make.later(self.seconds))
        for step in (*plan.steps, *(plan.conclude(()) if plan.conclude else ())):
            for write in step.steps if isinstance(step, Together) else (step,):
                self.write(write)
        return plan

    def write(self, write):
        match write:
            case Emit():
                self.events.append(write.reason)
            case Confirm():
                assert write.uid == objects.uid(self.job)
            case Create():
                name = f"p{next(self.numbers)}"
                self.pods[name] = {
                    **write.object,
                    "metadata": {**self.make.meta(name, age_s=-self.seconds), **write.object["metadata"]},
                    "status": {"phase": "Running"},
                }
            case Delete():
                self.pods[write.name]["metadata"]["deletionTimestamp"] = self.make.at(self.seconds)
                if self.is_slow:
                    return
                self.end(write.name, "Failed")  # the kubelet stops it
                if not objects.finalizers(self.pods[write.name]):
                    del self.pods[write.name]
            case Patch():
                pod = self.pods[write.name] = copy.deepcopy(self.pods[write.name])
                pod["metadata"].update(
                    {
                        key: value
                        for key, value in write.patch["metadata"].items()
                        if key in ("finalizers", "ownerReferences")
                    }
                )
                if is_deleting(pod) and not self.is_slow:
                    del self.pods[write.name]
            case Update():
                assert not validate_update(JOBS, write.object, self.job, "status")
                self.job = write.object

    def end(self, name, phase):
        terminated = {"terminated": {"finishedAt": self.make.at(self.seconds)}}
        self.pods[name] = {**self.pods[name], "status": {"phase": phase, "containerStatuses": [{"state": terminated}]}}

    def delete(self, name):
        """Deletes the pod like a user."""
        pod = copy.deepcopy(self.pods[name])
        pod["metadata"]["deletionTimestamp"] = self.make.at(self.seconds)
        self.pods[name] = pod
        if objects.finalizers(pod):
            self.end(name, "Failed") if pod["status"]["phase"] == "Running" else None
        else:
            del self.pods[name]

    @property
    def running(self):
        return [name for name, pod in self.pods.items() if pod["status"]["phase"] == "Running" and not is_deleting(pod)]

    def settle(self):
        for _ in range(8):
            self.step()

    def conditions(self):
        return [c["type"] for c in self.job["status"].get("conditions", ()) if c["status"] == "True"]
