"""The first process of a machine in Docker. It makes the container look like a machine, and then becomes systemd.

The container is not privileged, so it has none of the host's devices, and it works on hosts whose root lacks a
capability. It has the capabilities to prepare its own mounts.
"""

from k8sfromscratch.provisioning.providers.base import LAB_STORAGE
from k8sfromscratch.provisioning.providers.host_kernel import INOTIFY_MINIMA, LOAD_MODULE
from k8sfromscratch.provisioning.system import MODULES

PATH = "/usr/local/sbin/lab-boot"
SEED = "/lab-seed.tar"
"""The files that make the image a certain machine. The first boot unpacks and deletes them."""
SAVED_VOLUMES = "/lab-volumes.tar"
"""The content of the volumes in the image of a snapshot. The first boot unpacks and deletes it."""
VOLUMES = {"containerd": "/var/lib/containerd", "docker": "/var/lib/docker"}
"""These directories contain overlays, which cannot be stored in the overlay of the container's root."""
SAVED_SHARED = f"{LAB_STORAGE}/.saved"
"""The shared volumes' path in that file of the first machine. The other machines see them only when they are complete."""
TAR = "tar --numeric-owner --sparse --xattrs --xattrs-include='*'"
"""Overlays mark replaced directories with extended attributes, which Docker's own archives lack."""

KEEP_PATH = "/usr/lib/systemd/system-shutdown/lab-keep-names"
KEPT = "/var/lib/lab-names"
KEEP_SCRIPT = f"#!/bin/sh\nmkdir -p {KEPT} && cp -a /etc/hostname /etc/hosts /etc/resolv.conf {KEPT}\n"
"""These files are empty in each new container, also in one from a snapshot. The machine copies them when it stops."""

NAME_SERVER = "169.254.53.53"
"""Docker's name server listens on 127.0.0.11 of the machine, which pods cannot reach. This address leads to it."""
HOST = "169.254.53.1"
"""This address leads to the user's computer. With Docker Desktop, the network's gateway is only its virtual machine."""
HOST_ALIAS = "host.kfs.internal"
"""Docker writes the computer's address to /etc/hosts under this name. Podman uses host.containers.internal."""

SCRIPT = f"""#!/bin/sh
set -e
host=$(awk '$1 !~ /:/ && / *(host.containers.internal|{HOST_ALIAS})/ {{ print $1; exit }}' /etc/hosts)
server=$(awk '$1 == "nameserver" && $2 !~ /:/ {{ print $2; exit }}' /etc/resolv.conf)
# Docker mounts these files, so that no program could replace them.
umount /etc/hostname /etc/hosts /etc/resolv.conf
if [ -e {SEED} ]; then tar -xpf {SEED} -C / --no-same-owner; rm {SEED}; fi
[ -s /etc/hostname ] || cp -a --remove-destination {KEPT}/* /etc
{KEEP_PATH}
if [ -e {SAVED_VOLUMES} ]; then {TAR} -xpf {SAVED_VOLUMES} -C /; rm {SAVED_VOLUMES}; fi
if [ "$(cat /etc/hostname)" = master-1 ] && [ -d {SAVED_SHARED} ]; then
    find {SAVED_SHARED} -mindepth 1 -maxdepth 1 -exec mv -t {LAB_STORAGE} {{}} + && rmdir {SAVED_SHARED}
fi

# Docker hides parts of /proc and /sys, and protects the cgroups.
for point in $(awk '$2 ~ "^/proc/" || ($2 ~ "^/sys/" && $2 !~ "^/sys/fs/cgroup") {{ print $2 }}' /proc/self/mounts); do
    umount "$point"
done
/usr/local/sbin/lab-writable-cgroups

# The same as `host_kernel.prepare`. The kernel may be that of Docker Desktop's virtual machine.
for module in {" ".join(MODULES)}; do {" ".join(LOAD_MODULE)} $module >/dev/null 2>&1 || true; done
raise() {{ [ "$(cat /proc/sys/$1)" -ge $2 ] || echo $2 >/proc/sys/$1; }}
{"; ".join(f"raise {key} {minimum}" for key, minimum in INOTIFY_MINIMA.items())}
# Only the settings of the network belong to the machine. systemd would change the others for the whole host.
mount --bind /proc/sys /proc/sys
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,ro /proc/sys
cat /proc/sys/kernel/random/uuid >/run/boot_id
mount --bind -o ro /run/boot_id /proc/sys/kernel/random/boot_id

# Docker's name server has random ports. That of Podman is outside of the machine.
port() {{ ss --no-header --listening --numeric --$1 src $server | awk '{{ sub(".*:", "", $4); print ":" $4 }}'; }}
forward="
    ${{server:+ip daddr {NAME_SERVER} udp dport 53 dnat to $server$(port udp)}}
    ${{server:+ip daddr {NAME_SERVER} tcp dport 53 dnat to $server$(port tcp)}}
    ${{host:+ip daddr {HOST} dnat to $host}}"
nft -f - <<RULES
table ip lab-name-server {{
    chain prerouting {{
        type nat hook prerouting priority -100; $forward
    }}
    chain output {{
        type nat hook output priority -100; $forward
    }}
    # With route_localnet, pods and neighbors could otherwise reach all servers on the loopback address.
    chain protect {{
        type filter hook prerouting priority raw;
        iif != lo ip daddr 127.0.0.0/8 drop
        iif != lo ip saddr 127.0.0.0/8 drop
    }}
}}
RULES
echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet

# Containers must see the mounts that the kubelet creates later.
mount --make-rshared /
exec env -i container=docker /sbin/init
"""
