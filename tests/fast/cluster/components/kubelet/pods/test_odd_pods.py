"""No pod that the apiserver accepts raises an unexpected exception in the kubelet's decisions.

POD ─► an extreme number or text in one field ─► if it is valid: configurations, files, and plans until it has ended
"""

from contextlib import suppress

import orjson
import yaml

from k8sfromscratch.api.defaults import set_defaults
from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.api.schema.decode import decode, field_schema
from k8sfromscratch.api.validation import validate_create
from k8sfromscratch.components.kubelet.decisions import volumes
from k8sfromscratch.components.kubelet.probes.decisions.probes import UnsupportedProbe, read_probes
from k8sfromscratch.core.containers import container_config, environment, names, resources
from k8sfromscratch.core.containers.runtime_config import Dns
from k8sfromscratch.core.containers.runtime_state import Health
from k8sfromscratch.node_interfaces.cri import cri_convert
from tests.support.fakes.pod_machine import PodMachine
from tests.support.faults.odd_values import LONG, Change, changes

NODE = container_config.NodeFacts("n1", names.ClusterDns(("10.96.0.10",), "cluster.local", Dns()))
POD: Object = yaml.safe_load("""
apiVersion: v1
kind: Pod
metadata: {name: web, namespace: default, uid: u1}
spec:
  nodeName: n1
  dnsConfig: {options: [{name: a, value: b}]}
  hostAliases: [{ip: 192.0.2.1, hostnames: [a]}]
  securityContext: {sysctls: [{name: net.ipv4.tcp_syncookies, value: "1"}]}
  containers:
  - name: app
    image: app:1
    ports: [{containerPort: 80, hostPort: 80}]
    resources: {requests: {cpu: 1m, memory: 1Mi}, limits: {cpu: "1", memory: 1Gi}}
    livenessProbe: {tcpSocket: {port: 80}}
    env:
    - {name: A, valueFrom: {resourceFieldRef: {resource: limits.cpu, divisor: 1m}}}
    - {name: B, valueFrom: {resourceFieldRef: {resource: limits.memory}}}
  volumes:
  - name: v
    projected:
      sources:
      - downwardAPI: {items: [{path: a, fieldRef: {fieldPath: metadata.name}}]}
      - configMap: {name: c, optional: true}
""")


def list_pods() -> list[tuple[Change, Object]]:
    """Changes integers and texts in the parts that POD has, and in objects directly below them."""
    extremes = [
        change
        for change in changes(field_schema(PODS), POD)
        if change.path[0] == "spec" and (change.value is LONG or type(change.value) is int) and has_parent(change)
    ]
    for side in ("limits", "requests"):
        for name in ("cpu", "memory"):
            path = ("spec", "containers", 0, "resources", side, name)
            extremes += [Change(path, value, ()) for value in ("0", "1n", "9" * 19, "9e99")]
    valid = []
    for change in extremes:
        with suppress(ApiError):
            pod, _ = decode(PODS, orjson.dumps(change.apply(POD)))
            set_defaults(PODS, pod)
            if not validate_create(PODS, pod):
                valid.append((change, pod))
    return valid


def has_parent(change: Change) -> bool:
    found = POD
    for step in change.path[:-2]:
        if isinstance(step, str) and step not in found:
            return False
        found = found[step]
    return True


def run_pod(pod: Object) -> None:
    (container,) = pod["spec"]["containers"]
    with suppress(environment.ConfigError, UnsupportedProbe):
        read_probes(container)
        resources.pod_limits(pod)
        names.build_hosts_file(pod, ["10.0.0.1"], "cluster.local", "")
        volumes.build_volume_files(pod, pod["spec"]["volumes"][0], volumes.VolumeSources())
        env = environment.build_environment(pod, container, environment.Sources())
        user = container_config.ImageUser(1, "")
        config = container_config.build_container_config(
            pod, container, 0, image_ref="i", image_user=user, env=env, mounts=[], node=NODE
        )
        sandbox = container_config.build_sandbox_config(pod, 0, NODE)
        cri_convert.sandbox_config(sandbox)
        cri_convert.container_config(config, sandbox)
    machine = PodMachine(pod)
    machine.settle()
    machine.publish()
    probe_grace_s = container["livenessProbe"].get("terminationGracePeriodSeconds")
    for running in machine.runtime.containers:
        machine.health[running.id] = Health(failed="liveness", failed_grace_s=probe_grace_s)
    machine.settle()
    wanted_s = pod["spec"]["terminationGracePeriodSeconds"]
    machine.delete(0)
    machine.pod["metadata"]["deletionGracePeriodSeconds"] = wanted_s
    machine.settle()
    machine.publish()


def test_the_kubelet_handles_extreme_values_in_valid_pods() -> None:
    pods, failures = list_pods(), []
    for change, pod in pods:
        try:
            run_pod(pod)
        except Exception as error:
            failures.append(f"{change}: {error!r}")
    assert failures == []
    assert len(pods) > 40
