"""Jobs with the real apiserver: the deadline and the backoff limit end them."""

import pytest

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.registry import JOBS
from k8sfromscratch.components.kubelet.simulated.decisions.behavior import PREFIX
from tests.support.cluster.controller_manager.fixtures import select_controllers

CONTROLLERS = select_controllers("job", "nodelifecycle")


def job_spec(restart_policy, behavior, **spec):
    template = {
        "metadata": {"annotations": {PREFIX + name: value for name, value in behavior.items()}},
        "spec": {"restartPolicy": restart_policy, "containers": [{"name": "c", "image": "i:1"}]},
    }
    return {"template": template, **spec}


async def wait_for_end(cluster):
    """Returns the reason of the Job's last condition."""

    async def find_end():
        job = await cluster.get(JOBS, "work")
        return condition_of(job, "Failed") or condition_of(job, "Complete")

    return (await cluster.until(find_end, 120))["reason"]


@pytest.mark.parametrize(
    ("spec", "reason"),
    [
        (job_spec("Never", {"run-s": "never", "stop-s": "2"}, activeDeadlineSeconds=3), "DeadlineExceeded"),
        (job_spec("Never", {}, activeDeadlineSeconds=2**63 - 1), "CompletionsReached"),
        (job_spec("OnFailure", {"exit-code": "1"}, backoffLimit=2), "BackoffLimitExceeded"),
        (job_spec("OnFailure", {"exit-code": "1", "failures": "1"}, backoffLimit=2), "CompletionsReached"),
    ],
    ids=["slow stop", "largest deadline", "restarts", "one restart"],
)
def test_a_job_ends_with_its_reason(play, spec, reason):
    async def story(cluster):
        await cluster.apply(JOBS, "work", spec)
        assert await wait_for_end(cluster) == reason

    play(story, nodes=1, options=CONTROLLERS)
