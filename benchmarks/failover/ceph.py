"""Debian's Ceph on three bare machines, without authentication, and its FUSE client on the others."""

import uuid
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

from tests.support.provisioner.clusters.fixtures import Machines

MOUNT_POINT = "/mnt/cephfs"
INSTALL = "export DEBIAN_FRONTEND=noninteractive; apt-get -qq update; apt-get -qq install --no-install-recommends"
CONFIGURATION = """
[global]
fsid = {fsid}
mon_host = {hosts}
auth_cluster_required = none
auth_service_required = none
auth_client_required = none
bluestore_block_size = 4294967296
osd_memory_target = 939524096
fuse_require_active_mds = false
"""
MONITOR = """
monmaptool --create --fsid {fsid} {monitors} /root/monmap
ceph-mon --mkfs -i $(hostname) --monmap /root/monmap
systemd-run ceph-mon -f -i $(hostname)
"""
STORAGE = """
uuid=$(cat /proc/sys/kernel/random/uuid); id=$(ceph osd new $uuid)
mkdir -p /var/lib/ceph/osd/ceph-$id /var/lib/ceph/mds/ceph-$(hostname)
ceph-osd -i $id --mkfs --osd-uuid $uuid
systemd-run ceph-osd -f -i $id
systemd-run ceph-mds -f -i $(hostname)
"""
FILE_SYSTEM = "ceph osd pool create data 8; ceph osd pool create metadata 8; ceph fs new files metadata data"
CLIENT = f"""
mkdir -p {MOUNT_POINT}
cat >/etc/systemd/system/cephfs.service <<END
[Service]
ExecStartPre=-mknod /dev/fuse c 10 229
ExecStart=ceph-fuse -f {MOUNT_POINT}
Restart=always
RestartSec=1
[Install]
WantedBy=multi-user.target
END
systemctl enable --now cephfs
timeout 300 sh -c 'until mountpoint -q {MOUNT_POINT}; do sleep 1; done'
"""


def install(machines: Machines, servers: Sequence[str], clients: Sequence[str]) -> None:
    def run_on(names: Sequence[str], script: str, stdin: str = "") -> None:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda name: machines.ssh(name, f"set -e; {script}", stdin=stdin), names))

    if machines.ssh(clients[0], "ls /etc/systemd/system/cephfs.service", status=None):
        return  # KFS_KEEP_CLUSTERS has kept them
    fsid = uuid.uuid4()
    addresses = {name: f"[v2:{machines.addresses[name]}:3300]" for name in servers}
    run_on(servers, f"{INSTALL} ceph-mon ceph-osd ceph-mds")
    run_on(clients, f"{INSTALL} ceph-fuse")
    configuration = CONFIGURATION.format(fsid=fsid, hosts=",".join(addresses.values()))
    run_on([*servers, *clients], "mkdir -p /etc/ceph /run/ceph; cat >/etc/ceph/ceph.conf", configuration)
    monitors = " ".join(f"--addv {name} '{address}'" for name, address in addresses.items())
    run_on(servers, MONITOR.format(fsid=fsid, monitors=monitors))
    run_on(servers, STORAGE)
    run_on(servers[:1], FILE_SYSTEM)
    run_on(clients, CLIENT)
