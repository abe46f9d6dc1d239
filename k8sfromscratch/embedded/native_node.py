"""A node with real containers on this machine, for `kfs up --runtime native`.

    kubelet ──CRI──► cri-native ──► containers ──► bridge kfs0 ──► this machine's network
    kube-proxy ──► packet rules for Services          ▲
    DNS server ────────── answers on 10.247.0.1 ──────┘

All components run in this process. The apiserver also has the bridge's address, which pods and this machine reach, but no
other machine. At the end, the pods, their volumes, the bridge and the packet rules are removed.
"""

import asyncio
import json
import os
import shutil
import socket
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, suppress
from pathlib import Path

from k8sfromscratch.api.registry import ENDPOINT_SLICES
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.http.messages import Handler
from k8sfromscratch.components.cri_native import app as cri_native
from k8sfromscratch.components.cri_native.config import NativeFlags
from k8sfromscratch.components.dns import app as dns
from k8sfromscratch.components.dns.config import DnsFlags
from k8sfromscratch.components.kubelet.agent import run_kubelet
from k8sfromscratch.components.kubelet.node.node_object import NodeSettings
from k8sfromscratch.components.kubelet.options import KubeletOptions
from k8sfromscratch.components.local_volumes import app as provisioner
from k8sfromscratch.components.local_volumes.config import ProvisionerFlags
from k8sfromscratch.components.proxy import app as proxy
from k8sfromscratch.components.proxy.config import ProxyFlags
from k8sfromscratch.core.containers.cgroup_tree import list_possible_groups
from k8sfromscratch.core.containers.names import ClusterDns
from k8sfromscratch.core.identity.access import UserInfo
from k8sfromscratch.core.network.service_endpoints import SERVICE_NAME_LABEL
from k8sfromscratch.embedded.keys import KUBECONFIG, Keys
from k8sfromscratch.embedded.plugin_chains import remove_unused_chains
from k8sfromscratch.embedded.system_workloads import DNS_ADDRESS, build_service, create_missing, list_shared_objects
from k8sfromscratch.linux import mounts
from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.linux.command import CommandError, run_command
from k8sfromscratch.linux.durable_files import replace_file
from k8sfromscratch.native_runtime.cluster_lock import InUse, hold_cluster_lock
from k8sfromscratch.native_runtime.control_group import ControlGroup
from k8sfromscratch.node_interfaces.cri.cri import CriRuntime

BRIDGE, ADDRESS, POD_RANGE = "kfs0", "10.247.0.1", "10.247.0.0/16"
DNS_PORT = 10053
"""Another DNS server of this machine may use port 53 on all addresses. The Service has port 53."""
PLUGIN_DIRECTORIES = (Path("/usr/lib/cni"), Path("/opt/cni/bin"))
PROGRAMS = {"nft": "nftables", "iptables": "iptables"}
BRIDGE_SETTINGS = Path("/proc/sys/net/bridge")
"""Exists if the kernel has loaded br_netfilter."""
_SEARCH_PATH = f"{os.environ.get('PATH', '')}:/usr/sbin:/sbin"


@asynccontextmanager
async def pod_network(containers: Path) -> AsyncIterator[None]:
    """Creates the bridge, and removes it at the end. Raises StartError if this machine lacks something.

    `containers` is the directory of the container runtime. Only one cluster can use it at the same time.
    """
    if os.geteuid() != 0:
        raise StartError("containers need root: run the command with sudo")
    for program, package in PROGRAMS.items():
        if shutil.which(program, path=_SEARCH_PATH) is None:
            raise StartError(f"{program} is not installed: install the package {package}")
    _find_plugins()
    os.environ["PATH"] = _SEARCH_PATH
    await _load_bridge_filter()
    containers.mkdir(parents=True, exist_ok=True, mode=0o700)
    with ExitStack() as stack:
        try:
            stack.enter_context(hold_cluster_lock(containers))
        except InUse as error:
            raise StartError(str(error)) from None
        await _remove_bridge()  # of a process that was killed
        # Unlike the sysctl bridge-nf-call-iptables, this option affects no other bridge.
        await run_command("ip", "link", "add", BRIDGE, "type", "bridge", "nf_call_iptables", "1")
        try:
            await run_command("ip", "address", "add", f"{ADDRESS}/{POD_RANGE.partition('/')[2]}", "dev", BRIDGE)
            await run_command("ip", "link", "set", BRIDGE, "up")
            yield
        finally:
            await _remove_bridge()


async def _load_bridge_filter() -> None:
    """Loads br_netfilter. Without it, a pod's replies to another pod do not get the Service's address back."""
    if not BRIDGE_SETTINGS.exists():
        try:
            await run_command("modprobe", "br_netfilter")
        except CommandError as error:
            raise StartError(f"Services need the kernel module br_netfilter: {error}") from error


async def _remove_bridge() -> None:
    """Does nothing if it does not exist."""
    await run_command("ip", "link", "delete", BRIDGE, check=False)


def _find_plugins() -> Path:
    for directory in PLUGIN_DIRECTORIES:
        if (directory / "bridge").exists():
            return directory
    raise StartError("the CNI plugins are not installed: install the package containernetworking-plugins")


async def run_native_node(handler: Handler, env: Env, keys: Keys, folder: Path, containers: Path) -> None:
    """Runs the node until canceled. `handler` is the apiserver's, and `folder` the cluster's directory."""
    name = socket.gethostname().lower()
    _write_network(folder)
    endpoint = f"unix://{folder}/cri.sock"
    flags = NativeFlags(
        container_runtime_endpoint=endpoint,
        root_dir=str(containers),
        cni_conf_dir=str(folder / "cni"),
        cni_bin_dir=str(_find_plugins()),
    )
    user = UserInfo(f"system:node:{name}", ("system:nodes", "system:authenticated"))
    client = Client(DirectTransport(handler, user), user_agent="kubelet")
    options = KubeletOptions(
        node=NodeSettings(name, (ADDRESS,), name, port=0),
        root=folder / "kubelet",
        dns=ClusterDns((DNS_ADDRESS,), "cluster.local"),
        local_volumes=folder / "volumes",
        log_root=folder / "logs",
        address=ADDRESS,
        tls=keys.server,
        client_ca_file=keys.ca_files.cert_file,
        image_endpoint=endpoint,
    )
    options.root.mkdir(exist_ok=True, mode=0o750)
    unmount_left_volumes(containers, options.root)
    config = str(folder / KUBECONFIG)
    async with AsyncExitStack() as stack:
        runtime_server = asyncio.create_task(cri_native.run(flags, env), name="cri-native")
        stack.push_async_callback(_cancel, runtime_server)
        while not (folder / "cri.sock").exists() and not runtime_server.done():
            await asyncio.sleep(0.01)
        runtime = CriRuntime(endpoint)
        stack.push_async_callback(runtime.close)
        stack.push_async_callback(_remove_pods, runtime, options.root)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(run_kubelet(client, env, runtime, options), name="kubelet")
            proxy_flags = ProxyFlags(
                kubeconfig=config,
                hostname_override=name,
                cluster_cidr=[POD_RANGE],
                conntrack_tcp_timeout_established=0,  # the settings of the user's machine stay
                conntrack_tcp_timeout_close_wait=0,
                healthz_bind_address="",
                metrics_bind_address="",
            )
            tasks.create_task(proxy.run(proxy_flags, env), name="kube-proxy")
            dns_flags = DnsFlags(kubeconfig=config, bind_address=ADDRESS, port=DNS_PORT, http_endpoints=False)
            tasks.create_task(dns.run(dns_flags, env), name="dns")
            volumes = ProvisionerFlags(kubeconfig=config, node_name=name, path=str(folder / "volumes"), health_port=0)
            tasks.create_task(provisioner.run(volumes, env), name="provisioner")


def unmount_left_volumes(containers: Path, volumes: Path) -> None:
    """Unmounts the volumes of a process that was killed, unless this process continues its cluster.

    `volumes` is the directory in which this process mounts volumes. The next process finds it in a file in `containers`.
    """
    record = containers / "volumes"
    left = Path(record.read_text()) if record.exists() else volumes
    if left != volumes and left.is_dir():
        with Directory.at(left) as directory:
            mounts.unmount_below(directory)
    replace_file(record, bytes(volumes))


async def create_native_objects(client: Client) -> None:
    """Creates the Service of the DNS server, which runs in this process instead of a pod."""
    metadata = {
        "name": "kube-dns",
        "namespace": "kube-system",
        "labels": {SERVICE_NAME_LABEL: "kube-dns", "endpointslice.kubernetes.io/managed-by": "kfs"},
    }
    ports = [{"name": name, "port": DNS_PORT, "protocol": kind} for name, kind in (("dns", "UDP"), ("dns-tcp", "TCP"))]
    body = {"metadata": metadata, "addressType": "IPv4", "endpoints": [{"addresses": [ADDRESS]}], "ports": ports}
    # Without labels to select pods, the endpoints controller leaves the Service to us.
    service = build_service("kube-dns", {}, ("dns", 53, "UDP"), ("dns-tcp", 53, "TCP"), ip=DNS_ADDRESS)
    await create_missing(client, (*list_shared_objects(), service, (ENDPOINT_SLICES, body)))


def _write_network(folder: Path) -> None:
    """Writes the configuration of the CNI plugins."""
    ranges = [[{"subnet": POD_RANGE, "gateway": ADDRESS}]]
    addresses = {
        "type": "host-local",
        "ranges": ranges,
        "routes": [{"dst": "0.0.0.0/0"}],
        "dataDir": str(folder / "ipam"),
    }
    plugins = [
        {"type": "bridge", "bridge": BRIDGE, "isGateway": True, "ipMasq": True, "hairpinMode": True, "ipam": addresses},
        {"type": "portmap", "capabilities": {"portMappings": True}},
        {"type": "bandwidth", "capabilities": {"bandwidth": True}},
        {"type": "firewall"},  # accepts the pods' packets if the machine's own rules drop forwarded ones
    ]
    (folder / "cni").mkdir(exist_ok=True)
    content = json.dumps({"cniVersion": "0.4.0", "name": "kfs", "plugins": plugins})
    (folder / "cni" / "10-kfs.conflist").write_text(content)


async def _remove_pods(runtime: CriRuntime, root: Path) -> None:
    """Removes all pods, their control groups, and the volumes that are mounted for them."""
    sandboxes = await runtime.list_sandboxes()
    await asyncio.gather(*(runtime.remove_sandbox(sandbox.id) for _, sandbox in sandboxes))
    for group in {group for pod, _ in sandboxes for group in list_possible_groups(pod.uid)}:
        ControlGroup(group).remove()
    with Directory.at(root) as directory:
        mounts.unmount_below(directory)
    await run_command("nft", "delete", "table", "ip", "kube-proxy", check=False)
    await remove_unused_chains()


async def _cancel(task: asyncio.Task[None]) -> None:
    task.cancel()
    with suppress(asyncio.CancelledError):
        await task
