"""Lists everything that a deployment could leave on a machine, and compares two such lists."""

import re
from pathlib import Path

from tests.support.provisioner.clusters.fixtures import Machines

PAGE = Path(__file__).parents[4] / "docs" / "reference" / "cluster_commands.md"
SCRIPT = r"""
export PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C
tag() { sed "s|^|$1 |"; }
places=$(ls -d /* | grep -vxE '/(proc|sys|dev|run|mnt)')
find $places -path /var/cache/k8sfromscratch -prune -o -type f -printf 'file %p %m %u %s\n' -o -printf 'file %p %y %m %u %l\n'
find /etc /srv -type f -exec sha256sum {} + | awk '{ print "file " $2 " " $1 }'
find /run -mindepth 1 -maxdepth 1 -printf 'file %p\n'
systemctl list-unit-files --no-legend | tr -s ' ' | tag unit
systemctl list-units --type=service,timer,socket --state=active,failed --plain --no-legend | cut -d ' ' -f 1 | tag active
dpkg-query --show | tag package
getent passwd | tag user
getent group | tag group
cut -d ' ' -f 2,3 /proc/self/mounts | tag mount
ls /sys/class/net | tag device
ip -o address | awk '{ print $2, $4 }' | tag address
{ ip route; ip -6 route; ip rule; } | tag route
! command -v nft >/dev/null || nft --stateless list ruleset 2>/dev/null | tag rule
grep -r . /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding /proc/sys/net/bridge 2>/dev/null | tag sysctl
find /sys/fs/cgroup -name 'kubepods*' -prune | tag cgroup
ps -eo comm= | grep -E 'python|etcd|kube|flanneld|containerd|pause|sleep|docker' | tag process
true
"""


def read_state(machines: Machines, name: str) -> set[str]:
    return set(machines.ssh(name, SCRIPT).splitlines())


def compare(before: set[str], after: set[str]) -> list[str]:
    """Returns the differences, without the paths that the reference lists under "What remains"."""
    section = PAGE.read_text().partition("### What remains")[2].partition("\n#")[0]
    patterns = (re.escape(path).replace(r"\*", "[^/ ]*") for path in re.findall(r"`(/[^`]+)`", section))
    documented = re.compile(rf"file ({'|'.join(patterns)})([/ ]|$)")
    changed = (line for line in before ^ after if not documented.match(line))
    return sorted(f"{'+' if line in after else '-'} {line}" for line in changed)
