"""The paths and ports of a machine that the roles, the procedures and the machine tool share."""

VENV = "/opt/k8sfromscratch"
PYTHON = f"{VENV}/bin/python"
PROGRAM_NAMES = (
    *("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"),
    *("kubelet", "kube-proxy", "flanneld"),
)
"""Links beside PYTHON, with which these services start. Scanners and `top` find a component by the name of its process."""
MASTER_PACKAGES = f"{VENV}/masters"
"""The Python packages that workers do not have."""
NEXT_VENV = f"{VENV}.next"
"""New code waits here while the services still run the installed one."""
LAYERS = f"{VENV}.layers"
"""Has a directory for each layer of the node bundle, and for earlier ones that are still in use."""
UPLOADS = f"{VENV}.upload-"
"""The beginning of the path of an archive that waits for its unpacking. /tmp and /var/tmp are often small."""
LAYER_CONTENTS = "contents.json"
"""In a layer: the `date` of Debian's index from which it was built, and the URLs of its `packages`."""
LAYER_CERTIFICATES = "ca-certificates.crt"
LAYER_STAMP = "stamp"
"""The newest file of a layer that is complete and unchanged."""
SYSTEM = f"{VENV}/system"
RUNTIME = f"{VENV}/runtime"
"""Links to layers. They are part of the environment, so that an upgrade and a rollback switch them with the code."""
SERVICE_PATH = f"{SYSTEM}/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:{SYSTEM}/fallback"
SET_PATH = f'export PATH="{RUNTIME}/bin:$PATH:/usr/sbin:/sbin:{SYSTEM}/bin:{SYSTEM}/fallback"'
"""For commands of the control host. They prefer the machine's network programs, which work if a layer is damaged."""
CTR = f'PATH="{RUNTIME}/bin:$PATH" ctr --namespace k8s.io'
"""The beginning of a shell command. Our `ctr` finds the socket of our containerd."""
PAUSE_IMAGE = "registry.k8s.io/pause:3.10"
CNI_PLUGINS = "/opt/cni/bin"
"""The published manifests of network plugins install their programs here."""
STATE = "/var/lib/k8sfromscratch"
VOLUMES = f"{STATE}/volumes"
SHARED = f"{STATE}/shared"
"""The link of `volume_store.shared`."""
NFS_MOUNTS = "/run/k8sfromscratch-nfs"
"""Has the mount point of the export in `shared_storage`."""
MANUAL_SNAPSHOT = "manual"
"""The purpose of the snapshots that `backup create --volumes` reads."""
DROP_INS = f"{STATE}/drop-ins"
"""Keeps a copy of each drop-in that a deployment has removed."""
ORIGINAL_STATE = "/var/lib/original-before-k8sfromscratch"
"""Records what the machine had before its first deployment."""
RAISED_LIMITS = "/var/lib/limits-before-k8sfromscratch"
"""Has a line `FILE EARLIER OURS` for each limit of the kernel that a deployment has raised."""
UNITS = "/etc/systemd/system"
TRIGGERS = (".timer", ".socket")
"""A unit of one of these types starts the service of its name, which therefore need not run."""

KUBERNETES = "/etc/kubernetes"
PKI = f"{KUBERNETES}/pki"
BACKUP_AGENT_KEY = f"{KUBERNETES}/backup-agent.key"
KEYS = f"{KUBERNETES}/keys.json"
"""A master's copy of the cluster's keys, which only root can read."""
ENCRYPTION = f"{KUBERNETES}/encryption.yaml"
MANIFESTS = f"{KUBERNETES}/manifests.d"
ADMINISTRATOR = f"{KUBERNETES}/admin.conf"
SUPER_ADMINISTRATOR = f"{KUBERNETES}/super-admin.conf"
PERSON_VARIABLE = "KFS_TOOL_PERSON"
"""Has the name of the control host that runs the tool."""
KUBELET_KUBECONFIG = f"{KUBERNETES}/kubelet.kubeconfig"
EXTERNAL_ETCD = f"{KUBERNETES}/external-etcd"
"""Exists on a master whose apiserver uses an external etcd."""

ETCD_DATA = "/var/lib/etcd"
ETCD_FIRST_START = "/run/k8sfromscratch-etcd/first-start.env"
"""Variables with which a member without data may start once. Without them it never starts, also after a loss of its data."""

API_PORT = 6443
BALANCER_PORT = 6444
KUBELET_PORT = 10250
BACKUP_PORT = 10262
REGISTRY_PORT = 5000
ETCD_CLIENT_PORT = 2379
ETCD_PEER_PORT = 2380


def build_peer_url(address: str) -> str:
    return f"https://{address}:{ETCD_PEER_PORT}"


PLUGIN_CHAINS = r"cali-\S+|(OLD_)?CILIUM_\S+|WEAVE(-\S+)?|FLANNEL-POSTRTG"
"""The chains of iptables that published network plugins create. Python and `grep -E` read this expression."""
