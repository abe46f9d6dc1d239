"""Helpers that several tests share. Subject: controller manager, statefulset plan."""

import copy

from k8sfromscratch.components.controller_manager.decisions.workloads import statefulset
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import Create, Delete, Emit, Patch, Together, Update


def stateful_set(make, replicas=3, *, image="i:1", **spec):
    template = {"metadata": {"labels": {"app": "db"}}, "spec": {"containers": [{"name": "c", "image": image}]}}
    body = {
        "replicas": replicas,
        "serviceName": "db",
        "selector": {"matchLabels": {"app": "db"}},
        "template": template,
        "podManagementPolicy": "OrderedReady",
        "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}},
        **spec,
    }
    return {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": make.meta("db"),
        "spec": body,
        "status": {"replicas": 0, "availableReplicas": 0},
    }


class World:
    """A StatefulSet with its pods, claims and revisions. `step` runs one plan."""

    def __init__(self, make, the_set):
        self.make, self.set = make, the_set
        self.pods, self.claims, self.revisions = {}, {}, {}

    def step(self):
        plan = statefulset.plan(
            self.set,
            list(self.pods.values()),
            self.claims,
            list(self.revisions.values()),
            self.revisions,
            self.make.now,
        )
        log = []
        for step in (*plan.steps, *(plan.conclude(()) if plan.conclude else ())):
            for write in step.steps if isinstance(step, Together) else (step,):
                log += self.write(write)
        return log

    def write(self, write):
        if isinstance(write, Emit):
            return [write.reason]
        kinds = {"Pod": self.pods, "PersistentVolumeClaim": self.claims, "ControllerRevision": self.revisions}
        store = kinds.get(write.resource.kind)
        match write:
            case Create():
                name = objects.name(write.object)
                assert name not in store
                store[name] = {
                    **write.object,
                    "metadata": {**self.make.meta(name), **write.object["metadata"]},
                    "status": {"phase": "Pending"},
                }
                return [f"+{name}"] if store is not self.revisions else []
            case Delete():
                del store[write.name]
                return [f"-{write.name}"] if store is not self.revisions else []
            case Patch() if store is self.revisions:
                store[write.name] = {**store[write.name], "revision": write.patch["revision"]}
            case Patch():
                store[write.name] = copy.deepcopy(store[write.name])
                store[write.name]["metadata"]["labels"] |= write.patch["metadata"]["labels"]
            case Update() if store is self.claims:
                store[objects.name(write.object)] = write.object
            case Update():
                self.set = write.object
        return []

    def ready(self, *names, value=True):
        for name in names or self.pods:
            condition = {"type": "Ready", "status": str(value), "lastTransitionTime": self.make.at(-60)}
            self.pods[name]["status"] = {"phase": "Running", "conditions": [condition]}

    def settle(self):
        log = []
        for _ in range(60):
            self.ready()
            done = self.step()
            log += done
            if not done:
                return log
        raise AssertionError(f"it never settles: {log[-6:]}")

    def change(self, **spec):
        self.set = copy.deepcopy(self.set)
        self.set["spec"].update(spec)

    def image(self, image):
        self.set = copy.deepcopy(self.set)
        self.set["spec"]["template"]["spec"]["containers"][0]["image"] = image

    @property
    def images(self):
        return {name: pod["spec"]["containers"][0]["image"] for name, pod in sorted(self.pods.items())}


TEMPLATES = [{"metadata": {"name": "data"}, "spec": {}}]


def with_claims(make, replicas, scaled, deleted):
    policy = {"whenScaled": scaled, "whenDeleted": deleted}
    return World(
        make,
        stateful_set(make, replicas, volumeClaimTemplates=TEMPLATES, persistentVolumeClaimRetentionPolicy=policy),
    )


def owners(world, claim="data-db-0"):
    references = objects.owner_references(world.claims[claim])
    assert all(reference["controller"] and reference["blockOwnerDeletion"] for reference in references)
    return [reference["kind"] for reference in references]
