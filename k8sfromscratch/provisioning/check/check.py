"""Tests a cluster from end to end (`provisioning.check.diagnosis`). It takes no lock, and leaves nothing behind."""

import json
from dataclasses import asdict, replace
from pathlib import Path

from k8sfromscratch.provisioning import decrypted
from k8sfromscratch.provisioning.check.diagnosis import diagnose, fail_with
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Procedure
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.manifests.objects import learn_secrets


def check_cluster(file: Path | None, *, with_alert: bool = False) -> Procedure:
    """`k8sfromscratch.tasks.check` describes the arguments."""

    def run(deployment: Deployment) -> None:
        found = diagnose(deployment, with_pods=True, with_alert=with_alert)
        if found.findings:  # they quote the output of pods
            for problem in learn_secrets(deployment.settings.manifests):
                deployment.report.notify(problem)
            hidden = [replace(finding, cause=decrypted.hide(finding.cause)) for finding in found.findings]
            found = replace(found, findings=tuple(hidden))
        if file:
            file.write_text(json.dumps(asdict(found)))
            return
        for finding in found.findings:
            if finding.is_warning:
                deployment.report.notify(f"Warning: {finding}")
        if found.failures:
            fail_with(Code.CLUSTER_UNHEALTHY.mark("the cluster is not healthy"), found.failures)

    return Procedure("Check | Examine the cluster", run)
