"""What the apiserver adds to workloads for their controllers: a DaemonSet's template generation, and the gate of needs."""

from copy import deepcopy

import pytest

from k8sfromscratch.api.objects import TEMPLATE_GENERATION
from k8sfromscratch.api.registry import DAEMON_SETS, PODS
from k8sfromscratch.components.apiserver.verbs.generation import count_generation
from k8sfromscratch.core.apiserver.admission.chain import PLUGINS, build_chain
from k8sfromscratch.core.apiserver.admission.plugins.workload_annotations import StartOrderGate
from k8sfromscratch.core.apiserver.admission.types import AdmissionRequest
from k8sfromscratch.core.apiserver.authz.types import LOOPBACK
from k8sfromscratch.core.pods.needs import NEEDS, is_waiting


def test_a_daemon_set_of_an_earlier_release_changes_only_with_its_template():
    old = {"metadata": {"generation": 7}, "spec": {"template": {"spec": {}}}}
    new = deepcopy(old)
    count_generation(DAEMON_SETS, new, old, "")
    assert new == old
    new["spec"]["template"]["spec"]["hostNetwork"] = True
    count_generation(DAEMON_SETS, new, old, "")
    assert new["metadata"] == {"generation": 8, "annotations": {TEMPLATE_GENERATION: "1"}}


@pytest.mark.parametrize("disabled", [[], ["StartOrderGate"]])
def test_a_flag_disables_the_gate_of_needs(disabled):
    pod = {"metadata": {"name": "a", "annotations": {NEEDS: "service/db"}}, "spec": {}}
    chain = build_chain(str, disable=[*PLUGINS, *disabled], always=[StartOrderGate()])
    chain.mutate(AdmissionRequest("CREATE", PODS, "", "default", "a", LOOPBACK, pod, None), None)
    assert is_waiting(pod) == (not disabled)
