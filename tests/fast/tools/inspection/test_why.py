"""`kfs why` names the cause and a remedy in prepared situations. Each one runs in a complete cluster.

A situation consists of objects, the question, and the expected first two lines. Causes that only a kubelet knows are in
tests/real/cluster/kubectl/containers/test_why_containers.py, with real containers.
"""

import re
from argparse import Namespace
from dataclasses import dataclass

import pytest
import yaml

from k8sfromscratch.cli.main import main
from k8sfromscratch.components.kubelet.simulated.decisions.behavior import PREFIX
from k8sfromscratch.embedded.python_api import BlockingCluster
from k8sfromscratch.embedded.python_api.operations import AsyncCluster
from k8sfromscratch.tools.inspection.connection import Connection
from k8sfromscratch.tools.inspection.why import answer
from tests.support.tools.inspection.why import CONTAINER, Capture, make_why, own_cluster, pod

__all__ = ["own_cluster"]


def simulated(**settings: str) -> str:
    """Returns annotations for the simulated kubelet."""
    listed = ", ".join(f'{PREFIX}{name.replace("_", "-")}: "{value}"' for name, value in settings.items())
    return f"annotations: {{{listed}}}"


def deployment(spec: str = f"containers: [{CONTAINER}]", replicas: int = 1) -> str:
    return f"""
apiVersion: apps/v1
kind: Deployment
metadata: {{name: web}}
spec:
  replicas: {replicas}
  selector: {{matchLabels: {{app: web}}}}
  template: {{metadata: {{labels: {{app: web}}}}, spec: {{{spec}}}}}
"""


def job(spec: str, template: str = "", metadata: str = "") -> str:
    containers = f"restartPolicy: Never, containers: [{CONTAINER}]"
    return f"""
apiVersion: batch/v1
kind: Job
metadata: {{name: report}}
spec: {{{spec}, template: {{metadata: {{{metadata}}}, spec: {{{containers}{template}}}}}}}
"""


def service(fields: str) -> str:
    return f"{{apiVersion: v1, kind: Service, metadata: {{name: web}}, spec: {{{fields}}}}}"


def claim(fields: str = "") -> str:
    size = "accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}"
    return f"{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: data}}, spec: {{{size}{fields}}}}}"


def storage_class(name: str, provisioner: str, mode: str = "Immediate") -> str:
    kind = "apiVersion: storage.k8s.io/v1, kind: StorageClass"
    return f"{{{kind}, metadata: {{name: {name}}}, provisioner: {provisioner}, volumeBindingMode: {mode}}}"


def device_claim(kind: str, fields: str) -> str:
    return f"{{apiVersion: resource.k8s.io/v1, kind: {kind}, metadata: {{name: gpu}}, spec: {{{fields}}}}}"


def limited(kind: str, fields: str) -> str:
    return f"{{apiVersion: v1, kind: {kind}, metadata: {{name: team}}, spec: {{{fields}}}}}"


def requests(**amounts: str) -> str:
    listed = ", ".join(f"{name}: {amount}" for name, amount in amounts.items())
    return f"containers: [{{name: app, image: nginx, resources: {{requests: {{{listed}}}, limits: {{{listed}}}}}}}]"


PORTS = "containers: [{name: app, image: nginx, ports: [{name: http, containerPort: 80}]}]"
GPU = "devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu}}]}"
WITH_GPU = f"containers: [{CONTAINER}], resourceClaims: [{{name: gpu, resourceClaimName: gpu}}]"
SPREAD = "topologySpreadConstraints: [{maxSkew: 1, topologyKey: rack, whenUnsatisfiable: DoNotSchedule}]"
POLICY = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: owners}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  validations: [{expression: "'owner' in object.metadata.labels", message: "pods need the label owner"}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: owners}
spec:
  policyName: owners
  validationActions: [Deny]
  matchResources: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: policy}}}
"""
WEBHOOK = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: images}
webhooks:
  - name: images.example.com
    clientConfig: {service: {name: images, namespace: webhook}}
    rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: webhook}}
    sideEffects: None
    admissionReviewVersions: [v1]
    timeoutSeconds: 1
"""
AUTOSCALER = """
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  maxReplicas: 3
  metrics: [{type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}}]
"""
CRON_JOB = f"""
apiVersion: batch/v1
kind: CronJob
metadata: {{name: report}}
spec:
  schedule: "0 * * * *"
  suspend: true
  jobTemplate: {{spec: {{template: {{spec: {{restartPolicy: Never, containers: [{CONTAINER}]}}}}}}}}
"""
BUDGET = "{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: web}, spec: {minAvailable: 1, selector: {matchLabels: {app: web}}}}"


@dataclass(frozen=True)
class Situation:
    """`objects` are applied in the namespace `name`. `cause` and `remedy` are the beginnings of the answer's lines."""

    name: str
    objects: tuple[str, ...]
    target: str
    cause: str
    remedy: str
    details: str = ""


SITUATIONS = (
    Situation(
        "cpu",
        (pod(spec=requests(cpu="40")),),
        "pod/web",
        "Pod web cannot be scheduled: all 2 nodes have less than 40 free cpu.",
        "Request at most 3",
        "node-1  NodeResourcesFit: Insufficient cpu",
    ),
    Situation(
        "node-selector",
        (pod(spec=f"nodeSelector: {{disk: ssd}}, containers: [{CONTAINER}]"),),
        "pod/web",
        "Pod web cannot be scheduled: all 2 nodes lack the labels that the pod requires.",
        "Correct the pod's nodeSelector, or label a node: `kubectl label node node-1 disk=ssd`.",
    ),
    Situation(
        "host-port",
        tuple(
            pod(name, "containers: [{name: app, image: nginx, ports: [{containerPort: 80, hostPort: 8080}]}]")
            for name in ("first", "second", "web")
        ),
        "pod/web",
        "Pod web cannot be scheduled: all 2 nodes have no free host port 8080.",
        "Remove hostPort from the pod and use a Service",
    ),
    Situation(
        "spread",
        (pod(spec=f"{SPREAD}, containers: [{CONTAINER}]"),),
        "pod/web",
        "Pod web cannot be scheduled: all 2 nodes didn't match pod topology spread constraints",
        "Relax the pod's rules for PodTopologySpread",
    ),
    Situation(
        "device-claim",
        (pod(spec=WITH_GPU),),
        "pod/web",
        "Pod web cannot be scheduled: the ResourceClaim gpu does not exist.",
        "Create the ResourceClaim gpu, or correct the pod's resourceClaims.",
    ),
    Situation(
        "device-class",
        (device_claim("ResourceClaim", GPU), pod(spec=WITH_GPU)),
        "pod/web",
        "Pod web cannot be scheduled: request gpu: device class gpu does not exist.",
        "Install the driver of these devices, which creates the class, or correct the claim.",
    ),
    Situation(
        "device-template",
        (pod(spec=WITH_GPU.replace("resourceClaimName", "resourceClaimTemplateName")),),
        "pod/web",
        "Pod web cannot be scheduled: the ResourceClaimTemplate gpu does not exist.",
        "Create the ResourceClaimTemplate gpu, or correct the pod's resourceClaims.",
    ),
    Situation(
        "device-claim-in-use",
        (
            "{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: nic}}",
            "{apiVersion: resource.k8s.io/v1, kind: ResourceSlice, metadata: {name: nic}, spec: {driver: nic.example.com,"
            " allNodes: true, pool: {name: nic, generation: 1, resourceSliceCount: 1}, devices: [{name: nic-0}]}}",
            device_claim("ResourceClaim", GPU.replace("deviceClassName: gpu", "deviceClassName: nic")),
            pod(spec=WITH_GPU),
        ),
        "resourceclaim/gpu",
        "The finalizer resource.kubernetes.io/delete-protection keeps ResourceClaim gpu in Terminating, because pod web"
        " uses the claim.",
        "Delete the pod web.",
    ),
    Situation(
        "gate",
        (pod(spec=f"schedulingGates: [{{name: example.com/budget}}], containers: [{CONTAINER}]"),),
        "pod/web",
        "Pod web waits until its scheduling gates are removed: example.com/budget.",
        "Check the controller that removes these gates.",
    ),
    Situation(
        "claim-of-pod",
        (pod(spec=f"volumes: [{{name: d, persistentVolumeClaim: {{claimName: data}}}}], containers: [{CONTAINER}]"),),
        "pod/web",
        'Pod web cannot be scheduled: persistentvolumeclaim "data" not found.',
        "Create the PersistentVolumeClaim data, or correct the pod's volumes.",
    ),
    Situation(
        "volume-on-other-node",
        (
            "{apiVersion: v1, kind: PersistentVolume, metadata: {name: far}, spec: {capacity: {storage: 1Gi}, "
            "accessModes: [ReadWriteOnce], storageClassName: far, local: {path: /data}, nodeAffinity: {required: "
            "{nodeSelectorTerms: [{matchExpressions: [{key: rack, operator: In, values: [far]}]}]}}}}",
            claim(", storageClassName: far, volumeName: far"),
            pod(spec=f"volumes: [{{name: d, persistentVolumeClaim: {{claimName: data}}}}], containers: [{CONTAINER}]"),
        ),
        "pod/web",
        "Pod web cannot be scheduled: all 2 nodes didn't match PersistentVolume's node affinity.",
        "Run `kfs why pvc/data --namespace=volume-on-other-node`: the pod can only run on nodes that its volumes can reach.",
    ),
    Situation(
        "quota",
        (limited("ResourceQuota", "hard: {requests.cpu: '1'}"), deployment(requests(cpu="2"))),
        "deployment/web",
        "Deployment web has 0 of 1 ready pods, because they exceed the ResourceQuota team: they request"
        " requests.cpu=2, and requests.cpu=0 of requests.cpu=1 is in use.",
        "Request less, delete other objects, or raise the ResourceQuota team.",
    ),
    Situation(
        "quota-fields",
        (limited("ResourceQuota", "hard: {requests.cpu: '1'}"), deployment()),
        "deployment/web",
        "Deployment web has 0 of 1 ready pods, because the ResourceQuota team requires them to set requests.cpu",
        "Set these requests and limits in the pod template",
    ),
    Situation(
        "limit-range",
        (limited("LimitRange", "limits: [{type: Container, max: {cpu: '1'}}]"), deployment(requests(cpu="2"))),
        "deployment/web",
        "Deployment web has 0 of 1 ready pods, because a LimitRange of their namespace forbids them: maximum cpu usage"
        " per Container is 1, but limit is 2.",
        "Change the requests and limits in the pod template, or the LimitRange.",
    ),
    Situation(
        "pod-security",
        (
            "{apiVersion: v1, kind: Namespace, metadata: {name: pod-security, labels: "
            "{pod-security.kubernetes.io/enforce: baseline}}}",
            deployment(f"hostNetwork: true, containers: [{CONTAINER}]"),
        ),
        "deployment/web",
        "Deployment web has 0 of 1 ready pods, because they violate the Pod Security Standard baseline:latest of their"
        " namespace: host namespaces (hostNetwork=true).",
        "Set these fields in the pod template",
    ),
    Situation(
        "policy",
        (POLICY, deployment()),
        "deployment/web",
        "Deployment web has 0 of 1 ready pods, because the ValidatingAdmissionPolicy owners forbids them: pods need the"
        " label owner.",
        "Change the pod template as the policy requires",
    ),
    Situation(
        "webhook",
        (WEBHOOK, deployment()),
        "deployment/web",
        "Deployment web has 0 of 1 ready pods, because the admission webhook images.example.com does not answer: ",
        "Start the service of this webhook, or delete its webhook configuration.",
    ),
    Situation(
        "service-account",
        (deployment(f"serviceAccountName: robot, containers: [{CONTAINER}]"),),
        "deployment/web",
        "Deployment web has 0 of 1 ready pods, because the service account robot does not exist.",
        "Run `kubectl create serviceaccount robot --namespace=service-account`",
    ),
    Situation(
        "runtime-class",
        (deployment(f"runtimeClassName: gvisor, containers: [{CONTAINER}]"),),
        "deployment/web",
        "Deployment web has 0 of 1 ready pods, because the RuntimeClass gvisor does not exist.",
        "Create the RuntimeClass gvisor",
    ),
    Situation(
        "priority-class",
        (deployment(f"priorityClassName: urgent, containers: [{CONTAINER}]"),),
        "deployment/web",
        "Deployment web has 0 of 1 ready pods, because the PriorityClass urgent does not exist.",
        "Create the PriorityClass urgent",
    ),
    Situation(
        "no-replicas",
        (deployment(replicas=0),),
        "deploy/web",
        "Deployment web runs no pods, because its number of replicas is 0.",
        "Run `kubectl scale deployment web --replicas=1 --namespace=no-replicas`.",
    ),
    Situation(
        "crash",
        (pod(metadata=simulated(exit_code="3")),),
        "pod/web",
        "The container app ended with exit code 3",
        "Read its last output: `kubectl logs web --namespace=crash --container=app",
    ),
    Situation(
        "memory",
        (pod(spec=requests(memory="64Mi"), metadata=simulated(exit_code="137", exit_reason="OOMKilled")),),
        "pod/web",
        "The container app needed more than its memory limit of 64Mi",
        "Raise resources.limits.memory",
    ),
    Situation(
        "finalizer",
        (pod(metadata="finalizers: [example.com/backup]"),),
        "pod/web",
        "The finalizer example.com/backup keeps Pod web in Terminating: its controller has not removed it.",
        "Start the controller that owns this finalizer.",
    ),
    Situation(
        "claim-in-use",
        (
            claim(", storageClassName: local-path"),
            pod(spec=f"volumes: [{{name: d, persistentVolumeClaim: {{claimName: data}}}}], containers: [{CONTAINER}]"),
        ),
        "pvc/data",
        "The finalizer kubernetes.io/pvc-protection keeps PersistentVolumeClaim data in Terminating, because pod web uses"
        " the claim.",
        "Delete the pod web.",
    ),
    Situation(
        "budget",
        (BUDGET, deployment()),
        "pdb/web",
        "PodDisruptionBudget web allows no eviction, because it needs 1 healthy pods and has 1.",
        "Add replicas to the workload",
    ),
    Situation(
        "selector",
        (pod(metadata="labels: {app: wep}"), service("selector: {app: web}, ports: [{port: 80}]")),
        "service/web",
        "Service web has no pods, because no pod has the labels app=web.",
        "Correct spec.selector: pod web has the labels app=wep.",
    ),
    Situation(
        "target-port",
        (
            pod(spec=PORTS, metadata="labels: {app: web}"),
            service("selector: {app: web}, ports: [{port: 80, targetPort: web}]"),
        ),
        "svc/web",
        "Service web does not reach its pods on port 80, because no container port has the name web.",
        "Set targetPort to one of http (80).",
    ),
    Situation(
        "pods-not-ready",
        (
            pod(
                spec="containers: [{name: app, image: nginx, readinessProbe: {httpGet: {path: /ready, port: 80}}}]",
                metadata=f"labels: {{app: web}}, {simulated(ready_s='never')}",
            ),
            service("selector: {app: web}, ports: [{port: 80}]"),
        ),
        "svc/web",
        "Service web accepts no connections, because its only pod is not ready. The readiness probe of the container app"
        " fails",
        "Check the path /ready on port 80, or correct readinessProbe.",
    ),
    Situation(
        "no-endpoints",
        (service("ports: [{port: 80}]"),),
        "svc/web",
        "Service web leads nowhere, because it has neither a selector nor EndpointSlices.",
        "Set spec.selector to the labels of the pods",
    ),
    Situation(
        "load-balancer",
        (
            pod(metadata="labels: {app: web}"),
            service("type: LoadBalancer, loadBalancerClass: example.com/lb, selector: {app: web}, ports: [{port: 80}]"),
        ),
        "svc/web",
        "Service web works inside the cluster, but no load balancer has given it an external address.",
        "Install a load balancer controller",
    ),
    Situation(
        "storage-class",
        (claim(", storageClassName: fast"),),
        "pvc/data",
        "PersistentVolumeClaim data has no volume, because the StorageClass fast does not exist.",
        "Create the claim again with one of the existing classes: ",
    ),
    Situation(
        "empty-class",
        (claim(", storageClassName: ''"),),
        "pvc/data",
        "PersistentVolumeClaim data has no volume, because it names no StorageClass and no existing volume without a class"
        " fits.",
        "Create a PersistentVolume that fits",
    ),
    Situation(
        "provisioner",
        (storage_class("cloud", "disks.example.com"), claim(", storageClassName: cloud")),
        "pvc/data",
        "PersistentVolumeClaim data has no volume, because the provisioner disks.example.com has not created it.",
        "Install the storage driver disks.example.com.",
    ),
    Situation(
        "manual-volumes",
        (storage_class("manual", "kubernetes.io/no-provisioner"), claim(", storageClassName: manual")),
        "pvc/data",
        "PersistentVolumeClaim data has no volume, because no existing volume fits and its StorageClass manual creates"
        " none.",
        "Create a PersistentVolume of this class",
    ),
    Situation(
        "first-consumer",
        (claim(", storageClassName: local-path"),),
        "pvc/data",
        "PersistentVolumeClaim data gets its volume when the first pod uses it (WaitForFirstConsumer).",
        "Create a pod that uses the claim.",
    ),
    Situation(
        "deadline",
        (job("activeDeadlineSeconds: 5", metadata=simulated(run_s="never")),),
        "job/report",
        "Job report failed, because it ran longer than 5 s (activeDeadlineSeconds).",
        "Create the Job again with a longer deadline",
    ),
    Situation(
        "backoff",
        (job("backoffLimit: 0", metadata=simulated(exit_code="2")),),
        "job/report",
        "Job report failed (BackoffLimitExceeded): Job has reached the specified backoff limit.",
        "Read its last output: `kubectl logs report-",
        "The container app ended with exit code 2.",
    ),
    Situation(
        "cron",
        (CRON_JOB,),
        "cronjob/report",
        "CronJob report creates no Jobs, because it is suspended.",
        "Run `kubectl patch cronjob report",
    ),
    Situation(
        "autoscaler",
        (deployment(), AUTOSCALER),
        "hpa/web",
        "HorizontalPodAutoscaler web does not change the size of Deployment web: the HPA was unable to compute the"
        " replica count: ",
        "Set resources.requests in the containers of Deployment web",
    ),
)


@pytest.fixture(scope="module")
def prepared(cluster: BlockingCluster, request: pytest.FixtureRequest) -> BlockingCluster:
    """Prepares the situations of all selected tests at once, because each `advance` waits until the cluster is quiet."""
    calls = (getattr(item, "callspec", None) for item in request.session.items)
    situations = [call.params["situation"] for call in calls if call is not None and "situation" in call.params]
    for situation in situations:
        cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": situation.name}})
    for situation in situations:
        cluster.wait_for("serviceaccount/default", namespace=situation.name, timeout_s=120)
        for text in situation.objects:
            cluster.apply(list(yaml.safe_load_all(text)), namespace=situation.name)
            if "kind: ResourceQuota" in text:  # As upstream, it limits nothing until its controller has counted.
                cluster.wait_for(
                    "resourcequota/team", lambda quota: "used" in quota["status"], namespace=situation.name
                )
    cluster.advance(seconds=20)
    for situation in situations:
        if "Terminating" in situation.cause:
            cluster.delete(situation.target, namespace=situation.name)
    cluster.advance(seconds=40)
    return cluster


@pytest.mark.parametrize("situation", SITUATIONS, ids=lambda situation: situation.name)
def test_the_answer_names_the_cause_and_a_remedy(
    prepared: BlockingCluster, capsys: Capture, situation: Situation
) -> None:
    """Omits the network, which takes most of the command's time. The other tests run the whole command."""

    async def ask(cluster: AsyncCluster) -> int:
        connection = Connection(cluster._client, situation.name)
        return await answer(connection, Namespace(target=situation.target))

    assert prepared.call(ask) == 0
    lines = capsys.readouterr().out.splitlines()
    assert lines[0].startswith(situation.cause), lines
    assert lines[1].startswith(f"Remedy: {situation.remedy}"), lines
    assert situation.details in "\n".join(lines)
    assert not re.search(r"None|\.\.|  $", " ".join(lines[:2]))


def test_taints_cordons_and_budgets_are_explained(own_cluster: BlockingCluster, capsys: Capture) -> None:
    cluster, why = own_cluster, make_why(own_cluster, capsys)
    cluster.apply(BUDGET)
    cluster.apply(deployment())
    cluster.wait_for("deployment/web", "Available")
    cluster.advance(seconds=5)
    (running,) = cluster.list("pods", selector="app=web")
    node, name = running["spec"]["nodeName"], running["metadata"]["name"]
    other = "node-1" if node == "node-2" else "node-2"
    lines = why(f"pod/{name}")
    assert lines[0].startswith(f"Pod {name} is ready on the node {node}") and not lines[1]
    assert "It cannot be evicted now: The disruption budget web needs 1 healthy pods and has 1 currently." in lines
    assert any(re.fullmatch(rf"{node}  score \d+", line) for line in lines)
    pods = [each for each in cluster.list("pods", namespace="kube-system") if each["spec"].get("nodeName") == node]
    assert f"runs {len(pods) + 1} pods" in why(f"node/{node}")[0]  # with kube-proxy, which a drain ignores

    cluster.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": node}, "spec": {"unschedulable": True}})
    taint = {"key": "team", "value": "a", "effect": "NoSchedule"}
    cluster.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": other}, "spec": {"taints": [taint]}})
    cluster.advance(seconds=5)
    drained = rf"Node {node} is cordoned and cannot be drained, because pod default/web-\S+ cannot be evicted\."
    cause, remedy, *_ = why(f"node/{node}")
    assert re.fullmatch(drained, cause) and remedy.endswith("`kubectl edit pdb web --namespace=default`.")
    cluster.apply(pod("late"))
    cluster.advance(seconds=5)
    cause, remedy, *_ = why("pod/late")
    assert cause == (
        "Pod late cannot be scheduled: 1 of 2 nodes has the taint team=a, which the pod does not tolerate; 1 of 2 nodes is"
        " cordoned."
    )
    assert remedy.startswith("Remedy: Add a toleration for team to the pod, or remove the taint")


def test_errors_are_one_line_with_a_remedy(cluster: BlockingCluster, capsys: pytest.CaptureFixture[str]) -> None:
    access = f"--kubeconfig={cluster.kubeconfig}"
    for arguments, expected in (
        (["pod/none", access], 'kfs: pods "none" not found: check the name and the namespace\n'),
        (["web", access], "kfs: 'web' names no object: write TYPE/NAME, such as pod/web\n"),
        (["ship/web", access], "kfs: the cluster has no resource with the name 'ship'"),
        (["pod/web", "--kubeconfig=/missing"], "kfs: kubeconfig /missing cannot be read"),
    ):
        assert main(["why", *arguments]) == 1
        printed = capsys.readouterr()
        assert printed.err.startswith(expected) and printed.err.count("\n") == 1 and not printed.out
