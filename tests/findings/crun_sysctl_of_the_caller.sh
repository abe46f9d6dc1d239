#!/bin/sh
# crun cannot set a container's own sysctl if /proc/sys is read-only for its caller. runc can.
#
# `kernel.shm_rmid_forced` belongs to the container's IPC namespace, and Kubernetes counts it as safe. But /proc/sys is
# read-only on a node that is itself a container, for example of systemd-nspawn. There, a pod with this sysctl starts
# with runc, and fails with crun.
#
# Seen with crun 1.8.1 and runc 1.1.5 from Debian 12. Output:
#
#     runc: 1
#     crun: Read-only file system
#
# Needs root, and Debian 12 with its package lists (`apt-get update`). Fails if the output differs.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
apt-get download --quiet=2 crun=1.8.1-1+deb12u1 runc=1.1.5+ds1-1+deb12u1 libyajl2 busybox-static 2>/dev/null
for file in *.deb; do dpkg --extract "$file" package; done
mkdir -p root/proc root/dev
cp package/bin/busybox root/

cat >config.json <<'END'
{
  "ociVersion": "1.0.2",
  "root": {"path": "root"},
  "process": {"cwd": "/", "user": {"uid": 0, "gid": 0}, "args": ["/busybox", "cat", "/proc/sys/kernel/shm_rmid_forced"]},
  "mounts": [{"destination": "/proc", "type": "proc", "source": "proc"}],
  "linux": {
    "namespaces": [{"type": "mount"}, {"type": "pid"}, {"type": "ipc"}],
    "sysctl": {"kernel.shm_rmid_forced": "1"}
  }
}
END
LD_LIBRARY_PATH=$(echo "$folder"/package/usr/lib/*-linux-gnu) unshare --mount sh -e >seen <<'END'
umount --quiet /sys/fs/cgroup/unified || true # crun refuses some mixtures of cgroup v1 and v2
mount --bind -o ro /proc/sys /proc/sys
echo "runc: $(package/usr/sbin/runc --root=state run "finding-$$" 2>&1 </dev/null)"
echo "crun: $(package/usr/bin/crun --root=state --cgroup-manager=disabled run finding 2>&1 </dev/null | sed 's/.*: //')"
END
cat seen
printf 'runc: 1\ncrun: Read-only file system\n' | cmp - seen
