"""Upstream's programs run in our cluster: on a worker that joins with kubeadm, and by the setting `programs`.

KFS_UPSTREAM_BIN names the folder of the programs. Without it, the tests install them with micromamba.
"""

import os
import shlex
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import yaml

from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.provisioning.model.sections.programs import FLAG_SETTINGS
from tests.support.programs import clients, conda
from tests.support.programs.upstream_kubelet import PREPARE_CONTAINER
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, Machines, run
from tests.support.provisioner.clusters.guides import Guide
from tests.support.provisioner.clusters.waiting import wait_until

PACKAGES = ("kubernetes-server=1.34.3", "kubernetes-node=1.34.3")
INSTALL_KUBELET = """
cat >/etc/systemd/system/kubelet.service <<'END'
[Service]
EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env
ExecStart=/usr/local/bin/kubelet --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf \\
    --kubeconfig=/etc/kubernetes/kubelet.conf --config=/var/lib/kubelet/config.yaml $KUBELET_KUBEADM_ARGS \\
    --eviction-hard=memory.available<100Mi --image-gc-high-threshold=100
Restart=always
END
printf '#!/bin/sh\\nexec /usr/local/bin/kubeadm "$@" --ignore-preflight-errors=SystemVerification\\n' >/usr/local/sbin/kubeadm
chmod +x /usr/local/sbin/kubeadm
sysctl -w net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1
"""
"""What upstream's packages and its guide to the installation do. kubeadm cannot read the configuration of this kernel."""
FOR_ADDONS = """---
{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: web},
 spec: {gatewayClassName: nginx, listeners: [{name: http, port: 80, protocol: HTTP}]}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: web},
 spec: {parentRefs: [{name: web}], rules: [{backendRefs: [{name: web, port: 80}]}]}}
---
{apiVersion: k8sfromscratch.io/v1alpha1, kind: ServiceSLA, metadata: {name: web},
 spec: {selector: {matchLabels: {app: web}}, agreement: {success: "1"}, probe: {port: 80, intervalSeconds: 1}}}
"""
AUTOSCALED = """---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: scaled}, spec: {selector: {matchLabels: {app: scaled}},
 template: {metadata: {labels: {app: scaled}}, spec: {terminationGracePeriodSeconds: 1,
  containers: [{name: c, image: "localhost/kfs-busybox:1", imagePullPolicy: Never, command: [sleep, "9999"]}]}}}}
---
{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: scaled},
 spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: scaled}, maxReplicas: 2,
  metrics: [{type: Resource, resource: {name: memory, target: {type: AverageValue, averageValue: 1Ki}}}]}}
"""
WITH_NEEDS = """---
{apiVersion: batch/v1, kind: Job, metadata: {name: needs}, spec: {template: {
 metadata: {annotations: {k8sfromscratch.io/needs: service/absent}}, spec: {restartPolicy: Never,
  containers: [{name: c, image: "localhost/kfs-busybox:1", imagePullPolicy: Never, command: ["true"]}]}}}}
"""
WITH_RUNC = '[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]\nBinaryName = "runc"\n'
"""Only runc shows which mount points a kubelet has created. The other tests of this file use crun."""
NESTED = """
apiVersion: v1
kind: Pod
metadata: {{name: {name}}}
spec:
  nodeName: {node}
  restartPolicy: Never
  containers:
  - {{name: c, image: "localhost/kfs-busybox:1", imagePullPolicy: Never, command: [touch, /app/{inner}/file],
     volumeMounts: [{{name: outer, mountPath: /app, subPath: "{sub_path}"}}, {{name: inner, mountPath: /app/{inner}}}]}}
  volumes: [{{name: outer, configMap: {{name: outer, items: [{{key: a, path: conf/old/a}}]}}}}, {{name: inner, emptyDir: {{}}}}]
"""
PRINT_CERTIFICATE = """
import socket, ssl, sys
plain = socket.create_connection((sys.argv[1], 443), 5)
connection = ssl._create_unverified_context().wrap_socket(plain, server_hostname="tls.example")
print(ssl.DER_cert_to_PEM_cert(connection.getpeercert(True)))
"""


@dataclass
class Lab:
    cluster: Cluster
    machines: Machines
    programs: Path

    def follow(self, word: str, **variables: str) -> None:
        machines, folder = self.machines, self.cluster.file.parent / "bin"
        folder.mkdir(exist_ok=True)
        options = shlex.join(("-i", str(machines.key), f"-oUserKnownHostsFile={machines.known_hosts}"))
        (folder / "ssh").write_text(f'#!/bin/sh\nexec /usr/bin/ssh {options} "$@"\n')
        (folder / "ssh").chmod(0o755)
        Guide("upstream.md", __file__).follow(
            self.cluster,
            word,
            PATH=os.pathsep.join((str(folder), str(clients.ensure().parent), os.environ["PATH"])),
            KUBECONFIG=str(self.cluster.kubeconfig),
            PROGRAMS=str(self.programs),
            MASTER=f"root@{machines.addresses['master-1']}",
            WORKER=f"root@{machines.addresses['worker-1']}",
            **variables,
        )

    def check_workloads(self, namespace: str) -> None:
        """A pod on the worker writes to a volume. A pod on each node reads the file through a Service and the DNS."""
        cluster = self.cluster
        cluster.kubectl("create", "namespace", namespace)
        cluster.kubectl("apply", "-n", namespace, "--filename=-", stdin=yaml.safe_dump_all(build_workloads(namespace)))
        cluster.kubectl("wait", "-n", namespace, "--for=condition=Complete", "jobs", "--all", "--timeout=600s")
        for node in self.machines.addresses:
            assert cluster.kubectl("logs", "-n", namespace, f"job/{node}").splitlines()[-1] == namespace

    def check_addons(self, namespace: str) -> None:
        """The server of `check_workloads` answers through an Ingress and a Gateway, and all APIs are available."""
        call = partial(self.cluster.kubectl, f"--namespace={namespace}")
        call("create", "ingress", "web", "--rule=web.example/*=web:80")
        call("apply", "--filename=-", stdin=FOR_ADDONS)
        selector = "--selector=gateway.networking.k8s.io/gateway-name=web"

        def fetch(*selection: str) -> str:
            words = ("get", "services", "-n", "kube-system", "--output=jsonpath={..clusterIP}", *selection)
            url = f"http://{self.cluster.kubectl(*words)}"
            return call(
                "exec", "web", "--", "wget", "-qO-", "-T5", "--header=Host:web.example", url, status=None
            ).strip()

        wait_until(lambda: fetch("ingress-nginx-controller") == fetch(selector) == namespace)
        self.check_certificate(namespace)
        call("wait", "apiservices", "--all", "--for=condition=Available", "--timeout=120s")
        wait_until(lambda: "web" in call("top", "pod", status=None))
        wait_until(lambda: call("top", "node", status=None).count("Mi") == len(self.machines.addresses))

    def check_certificate(self, namespace: str) -> None:
        """The Ingress controller can read a Secret, and serves its certificate."""
        call, key = partial(self.cluster.kubectl, f"--namespace={namespace}"), pki.make_key()
        spec = pki.Spec("tls.example", dns_names=("tls.example",), usages=("server",))
        certificate = pki.certificate_pem(pki.issue(spec, key, None, datetime.now(UTC))).decode()
        data = (f"--from-literal=tls.crt={certificate}", f"--from-literal=tls.key={pki.key_pem(key).decode()}")
        call("create", "secret", "generic", "tls", "--type=kubernetes.io/tls", *data)
        call("create", "ingress", "tls", "--rule=tls.example/*=web:80,tls=tls")
        address = self.cluster.get("service", "-n", "kube-system", "ingress-nginx-controller")["spec"]["clusterIP"]
        command = shlex.join(("python3", "-c", PRINT_CERTIFICATE, address))
        wait_until(lambda: certificate in self.cluster.ssh("master-1", command, status=None))

    def check_autoscaler(self, namespace: str) -> None:
        """Each process needs more memory than the target, so the autoscaler adds a replica."""
        call = partial(self.cluster.kubectl, f"--namespace={namespace}")
        call("apply", "--filename=-", stdin=AUTOSCALED)
        call("wait", "deployment/scaled", "--for=jsonpath={.spec.replicas}=2", "--timeout=300s")

    def check_mounts_below_sub_paths(self, namespace: str) -> None:
        """All kubelets start the same pods. Only the whole volume gets a missing mount point."""
        call = partial(self.cluster.kubectl, f"--namespace={namespace}")
        call("create", "configmap", "outer", "--from-literal=a=1")
        expected = {("conf", "new"): "StartError", ("conf", "old"): "Completed", (".", "new"): "Completed"}
        for node in self.machines.addresses:
            for number, ((sub_path, inner), reason) in enumerate(expected.items()):
                name = f"{node}-{number}"
                call("apply", "--filename=-", stdin=NESTED.format(name=name, node=node, sub_path=sub_path, inner=inner))
                field = "{.status.containerStatuses[0].state.terminated.reason}"
                call("wait", f"pod/{name}", f"--for=jsonpath={field}={reason}", "--timeout=300s")


def build_workloads(text: str) -> list[dict[str, object]]:
    def build_pod(node: str, script: str, **container: object) -> dict[str, object]:
        base = {
            "name": "c",
            "image": "localhost/kfs-busybox:1",
            "imagePullPolicy": "Never",
            "command": ["sh", "-c", script],
        }
        placement = {"nodeSelector": {"kubernetes.io/hostname": node}, "tolerations": [{"operator": "Exists"}]}
        return {"containers": [base | container], "restartPolicy": "Never", **placement}

    def build(version: str, kind: str, name: str, spec: dict[str, object]) -> dict[str, object]:
        return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "labels": {"app": name}}, "spec": spec}

    mounts = [{"name": "data", "mountPath": "/data"}]
    server = build_pod("worker-1", f"echo {text} >/data/index.html && httpd -f -h /data", volumeMounts=mounts)
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
    fetch = "until wget -q -T 5 -O - http://web; do sleep 2; done"
    return [
        build("v1", "PersistentVolumeClaim", "data", claim),
        build(
            "v1", "Pod", "web", server | {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}
        ),
        build("v1", "Service", "web", {"selector": {"app": "web"}, "ports": [{"port": 80}]}),
        *(
            build("batch/v1", "Job", node, {"template": {"spec": build_pod(node, fetch)}})
            for node in ("master-1", "worker-1")
        ),
    ]


def prepare_lab(clusters: Clusters, **fields: object) -> Lab:
    programs = os.environ.get("KFS_UPSTREAM_BIN") or conda.install("-".join(PACKAGES).replace("=", "-"), *PACKAGES)
    machines = clusters.boot(workers=1)
    for machine in machines.addresses:
        machines.ssh(machine, "sh -e", stdin=PREPARE_CONTAINER)
    return Lab(clusters.own(machines, **fields), machines, Path(programs))


def test_a_worker_joins_with_kubeadm(clusters: Clusters) -> None:
    lab = prepare_lab(clusters, workers=[], kubeadm_join=True)
    cluster = lab.cluster
    cluster.apply()
    assert cluster.kubectl("get", "componentstatuses", "--no-headers").split().count("Healthy") == 3
    worker = shlex.join(lab.machines.access("worker-1").argv("tar -x -C /usr/local/bin"))
    run(["sh", "-c", f"tar -c kubeadm kubelet kube-proxy | {worker}"], cwd=lab.programs)
    lab.machines.ssh("worker-1", "sh -e", stdin=INSTALL_KUBELET)
    for word in ("images export", "token create", "start flanneld"):
        lab.follow(word)

    def find_requests() -> list[str]:
        selector = "--field-selector=spec.signerName=kubernetes.io/kubelet-serving"
        return [request["metadata"]["name"] for request in cluster.get("csr", selector)["items"]]

    wait_until(find_requests)
    for request in find_requests():
        lab.follow("certificate approve", REQUEST=request)
    lab.check_workloads("joined")
    assert cluster.get("node", "worker-1")["status"]["nodeInfo"]["kubeletVersion"].startswith("v1.34.3")
    assert cluster.apply()["changes"] == []


def test_our_components_and_addons_work_with_upstreams_apiserver(clusters: Clusters) -> None:
    lab = prepare_lab(clusters)
    cluster = lab.cluster
    cluster.write(programs={"kube-apiserver": str(lab.programs / "kube-apiserver")})
    cluster.apply()
    assert '"v1.34.3' in cluster.kubectl("get", "--raw=/version")
    lab.check_workloads("mixed")
    lab.check_addons("mixed")
    lab.check_autoscaler("mixed")
    cluster.kubectl("wait", "-n", "mixed", "--for=condition=AgreementMet", "servicesla/web", "--timeout=300s")
    cluster.kubectl("delete", "namespace", "mixed", "--timeout=300s")
    restarts = cluster.ssh("master-1", f"systemctl show --value --property=NRestarts {' '.join(FLAG_SETTINGS)}")
    assert set(restarts.split()) == {"0"}
    assert cluster.apply()["changes"] == []


def test_pods_with_needs_start_with_upstreams_controller_manager(clusters: Clusters) -> None:
    """Our apiserver must add no gate, because upstream's program would never remove it."""
    lab = prepare_lab(clusters)
    cluster = lab.cluster
    cluster.write(programs={"kube-controller-manager": str(lab.programs / "kube-controller-manager")})
    cluster.apply()
    cluster.kubectl("apply", "--filename=-", stdin=WITH_NEEDS)
    cluster.kubectl("wait", "job/needs", "--for=condition=Complete", "--timeout=300s")


def test_upstreams_programs_replace_our_components_and_ours_return(clusters: Clusters) -> None:
    lab = prepare_lab(clusters, kubelet_flags="--eviction-hard=memory.available<100Mi --image-gc-high-threshold=100")
    cluster = lab.cluster
    cluster.write(containerd_config=WITH_RUNC)
    cluster.apply()
    cluster.kubectl("create", "secret", "generic", "ours", "--from-literal=key=value")
    programs: dict[str, object] = {name: str(lab.programs / name) for name in FLAG_SETTINGS}
    programs["kube-scheduler"] = {"path": programs["kube-scheduler"], "flags": "--v=2"}
    on_worker = {name: programs.pop(name) for name in ("kubelet", "kube-proxy")}
    cluster.write(
        programs=programs, workers=[lab.machines.listed("worker-1", programs=on_worker)], control_plane="single"
    )
    assert "needs control_plane: separate" in cluster.kfs("apply", status=None).stderr
    cluster.write(control_plane=None)
    cluster.apply()

    def list_programs(machine: str) -> set[str]:
        script = "readlink /proc/$(systemctl show --value --property=MainPID $unit)/exe || :"
        paths = cluster.ssh(machine, f"for unit in {' '.join(FLAG_SETTINGS)}; do {script}; done").split()
        return {Path(path).name for path in paths} & FLAG_SETTINGS.keys()

    assert (list_programs("master-1"), list_programs("worker-1")) == (set(programs), set(on_worker))
    assert "--v=2" in cluster.ssh("master-1", "systemctl cat kube-scheduler")
    lab.check_workloads("theirs")
    lab.check_addons("theirs")
    lab.check_mounts_below_sub_paths("theirs")
    cluster.kubectl("create", "secret", "generic", "theirs", "--from-literal=key=value")
    assert cluster.apply()["changes"] == []

    cluster.kubectl("delete", "namespace", "theirs", "--timeout=300s")  # a drain refuses pods without a controller
    cluster.write(programs=None, workers=[lab.machines.listed("worker-1")])
    cluster.apply()
    assert list_programs("master-1") == list_programs("worker-1") == set()
    lab.check_workloads("ours")
    lab.check_addons("ours")
    assert "metrics-api" not in cluster.kubectl("get", "deployments,services", "--namespace=kube-system")
    assert [cluster.get("secret", name)["data"] for name in ("ours", "theirs")] == [{"key": "dmFsdWU="}] * 2
