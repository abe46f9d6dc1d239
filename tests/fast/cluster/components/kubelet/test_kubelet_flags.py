from dataclasses import asdict

import pytest
import yaml

from k8sfromscratch.component_base.flags import FlagError
from k8sfromscratch.components.kubelet.config import KubeletFlags
from k8sfromscratch.components.kubelet.configuration_file import API_VERSION, KubeletCommandLine
from k8sfromscratch.components.kubelet.server.configz import kubelet_configuration

NEEDED = ["--kubeconfig=k", "--tls-cert-file=c", "--tls-private-key-file=p", "--client-ca-file=ca"]


def test_a_typical_command_line():
    flags = KubeletFlags.parse(
        [
            *NEEDED,
            "--node-ip=10.0.0.1",
            "--cluster-dns=10.96.0.10,10.96.0.11",
            "--node-labels=a=b,role=",
            "--register-with-taints=k=v:NoSchedule,x:NoExecute",
        ]
    )
    assert (flags.node_ip, flags.cluster_dns) == (["10.0.0.1"], ["10.96.0.10", "10.96.0.11"])
    assert flags.node_labels == {"a": "b", "role": ""}
    assert flags.register_with_taints == ["k=v:NoSchedule", "x:NoExecute"]
    assert KubeletFlags.parse(flags.argv()) == flags


def test_configz_has_the_fields_of_upstreams_configuration():
    flags = KubeletFlags.parse(
        [*NEEDED, "--pod-max-pids=100", "--register-with-taints=k:NoExecute", "--eviction-hard=memory.available<1Gi"]
    )
    found = kubelet_configuration(flags)
    assert (found["podPidsLimit"], found["registerWithTaints"], found["evictionHard"]) == (
        100,
        [{"key": "k", "effect": "NoExecute"}],
        {"memory.available": "1Gi"},
    )
    assert found["authentication"]["x509"] == {"clientCAFile": "ca"}


def test_a_list_of_reserved_processors_replaces_their_number():
    flags = KubeletFlags.parse([*NEEDED, "--kube-reserved=cpu=1,memory=1Gi", "--reserved-cpus=0-1,8"])
    assert flags.count_reserved() == {"cpu": 3000, "memory": 1 << 30, "ephemeral-storage": 0, "pid": 0}


@pytest.mark.parametrize(
    ("word", "problem"),
    [
        ("--container-runtime-endpoint=tcp://x", "only unix:///PATH is supported"),
        ("--register-with-taints=k=v", "expected key=value:effect"),
        ("--eviction-hard=cpu<1", "eviction threshold"),
        ("--anonymous-auth=true", "only false is supported"),
        ("--read-only-port=10255", "--read-only-port"),
        ("--cgroup-driver=other", "--cgroup-driver"),
        ("--authorization-mode=RBAC", "--authorization-mode"),
        ("--reserved-cpus=0-", "^invalid value for --reserved-cpus: .* is not a list of processors"),
        ("--kube-reserved=cpu=100x", "^invalid value for --kube-reserved: quantities must match"),
        ("--system-reserved=gpu=1", "^invalid value for --system-reserved: cannot reserve resource 'gpu'"),
        ("--reserved-memory=x", "^invalid value for --reserved-memory: "),
        ("--cpu-manager-policy=static --cpu-manager-policy-options=x=true", "unknown CPU Manager Policy option"),
        ("--cpu-manager-policy-options=full-pcpus-only=true", "only with --cpu-manager-policy=static$"),
        ("--shutdown-grace-period=10s --shutdown-grace-period-critical-pods=30s", "critical-pods must not be longer"),
        ("--cloud-provider=external", "unknown flag: --cloud-provider"),
    ],
)
def test_unsupported_flags_are_rejected(word, problem):
    with pytest.raises(FlagError, match=problem):
        KubeletFlags.parse([*NEEDED, *word.split()])


def test_flags_that_support_only_false_accept_it():
    assert KubeletFlags.parse([*NEEDED, "--anonymous-auth=false", "--read-only-port=0"]) == KubeletFlags.parse(NEEDED)


# What `kubeadm init` writes for a cluster with default settings.
KUBEADM = """
apiVersion: kubelet.config.k8s.io/v1beta1
authentication:
  anonymous: {enabled: false}
  webhook: {cacheTTL: 0s, enabled: true}
  x509: {clientCAFile: /etc/kubernetes/pki/ca.crt}
authorization:
  mode: Webhook
  webhook: {cacheAuthorizedTTL: 0s, cacheUnauthorizedTTL: 0s}
cgroupDriver: systemd
clusterDNS: [10.96.0.10]
clusterDomain: cluster.local
containerRuntimeEndpoint: ""
cpuManagerReconcilePeriod: 0s
crashLoopBackOff: {}
evictionPressureTransitionPeriod: 0s
fileCheckFrequency: 0s
healthzBindAddress: 127.0.0.1
healthzPort: 10248
httpCheckFrequency: 0s
imageMaximumGCAge: 0s
imageMinimumGCAge: 0s
kind: KubeletConfiguration
logging:
  flushFrequency: 0
  options: {json: {infoBufferSize: "0"}, text: {infoBufferSize: "0"}}
  verbosity: 0
memorySwap: {}
nodeStatusReportFrequency: 0s
nodeStatusUpdateFrequency: 0s
rotateCertificates: true
runtimeRequestTimeout: 0s
shutdownGracePeriod: 0s
shutdownGracePeriodCriticalPods: 0s
staticPodPath: manifests
streamingConnectionIdleTimeout: 0s
syncFrequency: 0s
volumeStatsAggPeriod: 0s
"""


def test_the_configuration_of_kubeadm_is_accepted(tmp_path):
    file = tmp_path / "config.yaml"
    file.write_text(KUBEADM + "failSwapOn: false\nenableServer: true\ncpuCFSQuota: null\n")
    words = ["--kubeconfig=k", "--tls-cert-file=c", "--tls-private-key-file=p"]
    flags = KubeletCommandLine.parse([*words, f"--config={file}", "--cluster-domain=other"])
    expected = KubeletFlags.parse(
        [
            *words,
            f"--config={file}",
            "--client-ca-file=/etc/kubernetes/pki/ca.crt",
            "--authentication-token-webhook",
            "--cgroup-driver=systemd",
            "--cluster-dns=10.96.0.10",
            "--cluster-domain=other",
            "--rotate-certificates",
            f"--pod-manifest-path={tmp_path / 'manifests'}",
        ]
    )
    assert asdict(flags) == asdict(expected)


def test_configz_and_the_configuration_file_are_inverse(tmp_path):
    """All fields that the kubelet publishes can be configured."""
    words = [
        *NEEDED,
        "--eviction-hard=memory.available<1Gi,nodefs.available<5%",
        "--kube-reserved=cpu=100m,memory=1Gi",
        "--reserved-memory=0:memory=1Gi,hugepages-2Mi=4Mi",
        "--reserved-memory=1:memory=1Gi",
        "--register-with-taints=a=b:NoSchedule,c:NoExecute",
        "--shutdown-grace-period=30s",
        "--node-labels=",
    ]
    flags = KubeletFlags.parse(words)
    file = tmp_path / "config.yaml"
    file.write_text(yaml.safe_dump(kubelet_configuration(flags), sort_keys=False))
    found = KubeletCommandLine.parse(["--kubeconfig=k", f"--config={file}"])
    paths = {name: str(tmp_path / getattr(flags, name)) for name in ("client_ca_file", "tls_cert_file")}
    changed = {**paths, "tls_private_key_file": str(tmp_path / "p"), "config": str(file)}
    assert asdict(found) == asdict(flags) | changed


@pytest.mark.parametrize(
    ("content", "problem"),
    [
        ({"kind": "Pod"}, "contains no KubeletConfiguration"),
        ({"hairpinMode": "none"}, "hairpinMode with this value is not supported"),
        ({"authentication": {"webhook": {"cacheTTL": "1h"}}}, "authentication.webhook.cacheTTL with this value"),
        ({"featureGates": {"UserNamespacesSupport": False}}, "featureGates: UserNamespacesSupport cannot be off"),
        ({"featureGates": {"GenericWorkload": True}}, "featureGates: GenericWorkload cannot be on"),
        ({"featureGates": {"Nope": False}}, "featureGates: unrecognized feature gate: Nope"),
        *(
            ({field: False}, f"{field} with this value is not supported")
            for field in ("enableDebuggingHandlers", "enableServer", "cpuCFSQuota", "cgroupsPerQOS")
        ),
        ({"localStorageCapacityIsolation": False}, "localStorageCapacityIsolation with this value"),
        ({"failSwapOn": True}, "failSwapOn with this value is not supported"),
        ({"enforceNodeAllocatable": []}, "enforceNodeAllocatable with this value"),
        ({"maxPodz": 5}, r'--config=\S+config.yaml: unknown field "maxPodz"$'),
        ({"authentication": {"webhook": {"ttl": "1h"}}}, 'unknown field "authentication.webhook.ttl"$'),
        ({"maxPods": "50"}, "config.yaml: maxPods: Input should be a valid integer$"),
        ({"rotateCertificates": "true"}, "config.yaml: rotateCertificates: Input should be a valid boolean$"),
        ({"clusterDomain": 5}, "config.yaml: clusterDomain: Input should be a valid string$"),
        ({"shutdownGracePeriod": 30}, "config.yaml: shutdownGracePeriod: Input should be a valid string$"),
        ({"kubeReserved": {"cpu": 1}}, "config.yaml: kubeReserved.cpu: Input should be a valid string$"),
        ({"maxPods": -1}, "--max-pods"),
    ],
)
def test_other_configurations_are_rejected(tmp_path, content, problem):
    file = tmp_path / "config.yaml"
    file.write_text(yaml.safe_dump({"apiVersion": API_VERSION, "kind": "KubeletConfiguration", **content}))
    with pytest.raises(FlagError, match=problem):
        KubeletCommandLine.parse([*NEEDED, f"--config={file}"])


@pytest.mark.parametrize("gates", [None, {}, {"UserNamespacesSupport": True, "GenericWorkload": False}])
def test_feature_gates_may_have_their_defaults(tmp_path, gates):
    file = tmp_path / "config.yaml"
    file.write_text(yaml.safe_dump({"apiVersion": API_VERSION, "kind": "KubeletConfiguration", "featureGates": gates}))
    assert KubeletCommandLine.parse([*NEEDED, f"--config={file}"]).config == str(file)
