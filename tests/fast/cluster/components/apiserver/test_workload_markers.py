"""What the apiserver adds to workloads for their controllers: a DaemonSet's template generation, and the gate of needs."""

import pytest

from k8sfromscratch.api.registry import PODS
from k8sfromscratch.components.apiserver.admission.decisions.chain import PLUGINS, build_chain
from k8sfromscratch.components.apiserver.admission.decisions.plugins.workload_annotations import StartOrderGate
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.identity.access import LOOPBACK
from k8sfromscratch.core.pods.needs import NEEDS, is_waiting


@pytest.mark.parametrize("disabled", [[], ["StartOrderGate"]])
def test_a_flag_disables_the_gate_of_needs(disabled):
    pod = {"metadata": {"name": "a", "annotations": {NEEDS: "service/db"}}, "spec": {}}
    chain = build_chain(str, disable=[*PLUGINS, *disabled], always=[StartOrderGate()])
    chain.mutate(AdmissionRequest("CREATE", PODS, "", "default", "a", LOOPBACK, pod, None), None)
    assert is_waiting(pod) == (not disabled)
