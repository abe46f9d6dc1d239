"""Prepares an nspawn machine for upstream's kubelet."""

PREPARE_CONTAINER = """
ln -sf /dev/null /dev/kmsg
for each in kernel/panic=10 kernel/panic_on_oops=1 vm/overcommit_memory=1; do
    file=$(mktemp -p /run) && echo ${each#*=} >$file && mount --bind $file /proc/sys/${each%=*}
done
"""
"""Upstream's kubelet needs the kernel's log and these values, which a container cannot change."""
