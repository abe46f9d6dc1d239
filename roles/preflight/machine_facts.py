"""Reads the facts about a machine that the preflight checks, with a single command.

`requirements` decides which of them are problems.

On a later run, ports of our own components and flanneld's routes (`proto 98`) are left out, and addresses and routes are reported with their device.
"""

import shlex
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from pyinfra.api.facts import FactBase

from k8sfromscratch.roles.lib.releases import PYTHONS

_SCRIPT = r"""
. /etc/os-release; echo "release=$ID $VERSION_ID"
echo "architecture=$(uname -m)"
echo "uid=$(id -u)"
echo "systemd=$(cat /proc/1/comm)"
echo "memory_kb=$(awk '$1 == "MemTotal:" { print $2 }' /proc/meminfo)"
[ -s /opt/k8sfromscratch/project.stamp ] && echo "deployed=yes"
for d in /opt /var/lib; do echo "disk=$d $(df -Pk $d | awk 'NR == 2 { print $4 }')"; done
echo "clock=$(date +%s.%N)"
if ! systemd-detect-virt --quiet --container; then
    [ "$(wc -l </proc/swaps)" -gt 1 ] && echo "swap=on"
    for m in MODULES; do
        [ -d /sys/module/$m ] && continue
        steps=$(modprobe --dry-run --verbose $m 2>/dev/null) || echo "no_module=$m"
        echo "$steps" | grep -Eq '^install .*bin/(true|false)' && echo "disabled_module=$m"
    done
fi
[ -w /proc/sys/net/ipv4/ip_forward ] || echo "read_only_sysctls=yes"
for f in /etc/sysctl.d/9[1-9]*.conf /usr/lib/sysctl.d/9[1-9]*.conf /etc/sysctl.d/[a-z]*.conf; do
    [ -f "$f" ] && sed 's/[[:space:]]//g' "$f" | awk -v f="$f" -F= '!/^[#;]/ && NF == 2 { print "sysctl=" f " " $1 " " $2 }'
done
findmnt --noheadings --output OPTIONS --target /opt | tail -n 1 | grep -qw noexec && echo "opt_noexec=yes"
nft list ruleset 2>/dev/null | awk '
    $1 == "table" { table = $2 " " $3 }
    $1 == "chain" { chain = $2; drops = 0 }
    / hook forward .*policy drop/ { drops = chain != "FORWARD"; next }
    /accept|jump|goto|vmap/ && !/established/ { drops = 0 }
    $1 == "}" && drops { print "drops_forwarded=" table " " chain; drops = 0 }'
if grep -qsx filter /proc/net/ip_tables_names && iptables --version 2>/dev/null | grep -q nf_tables; then
    iptables-legacy -w -S FORWARD 2>/dev/null | grep -qx -e '-P FORWARD DROP' && echo "legacy_drops_forwarded=yes"
fi
for c in cpu memory pids; do
    [ -d /sys/fs/cgroup/$c ] || grep -qsw $c /sys/fs/cgroup/cgroup.controllers || echo "no_controller=$c"
done
if command -v apt-get >/dev/null; then
    missing= python=
    case "$ID $VERSION_ID" in
        PYTHONS
    esac
    for p in $python PACKAGES; do dpkg-query -W -f '${db:Status-Status}' "$p" 2>/dev/null | grep -qx installed || missing="$missing $p"; done
    if ls /var/lib/apt/lists/*_Packages* >/dev/null 2>&1; then
        for p in $missing; do apt-cache policy "$p" 2>/dev/null | grep -q 'Candidate: [^(]' || echo "no_package=$p"; done
    fi
else
    echo "no_apt=yes"
fi
for i in -4 -6; do
ip $i -o address show 2>/dev/null | awk '{ split($4, a, "/"); print "address=" a[1] " " $2 }'
ip $i route show table main 2>/dev/null | awk '$1 != "default" && !/ proto 98 / { for (i = 2; i < NF; i++) if ($i == "dev") print "route=" $1 " " $(i + 1) }'
done
ip -4 route show table all 2>/dev/null | grep -q ^default || echo no_default_route=yes
ip -6 route show default 2>/dev/null | grep -q . && echo ipv6_default=yes
awk '$1 == "nameserver" { print "name_server=" $2 }' /etc/resolv.conf 2>/dev/null
ss -H -l -t -n -p 2>/dev/null | while read -r _ _ _ where _ who; do
    pid=${who#*pid=}; pid=${pid%%,*}
    cat "/proc/$pid/cmdline" 2>/dev/null | tr '\0' ' ' | grep -Eq "/opt/k8sfromscratch|^/usr/local/lib/k8sfromscratch/" ||
        echo "port=${where##*:} ${who}"
done
true
"""


@dataclass(frozen=True)
class MachineFacts:
    release: str = ""
    """`debian 12`"""
    architecture: str = ""
    uid: int = 0
    """User ID that commands run with; 0 is root."""
    systemd: str = ""
    """Name of process 1."""
    memory_mb: int = 0
    disk_mb: Mapping[str, int] = field(default_factory=dict)
    deployed: bool = False
    """True if the project's environment is installed and already uses its disk space."""
    clock_s: float = 0.0
    swap: bool = False
    apt: bool = True
    missing_modules: tuple[str, ...] = ()
    disabled_modules: tuple[str, ...] = ()
    """Modules that a line `install NAME /bin/false` in /etc/modprobe.d disables."""
    missing_controllers: tuple[str, ...] = ()
    """Missing cgroup controllers."""
    missing_packages: tuple[str, ...] = ()
    """Packages that are neither installed nor in apt's lists. Empty if apt has no lists."""
    sysctls_writable: bool = True
    sysctls: tuple[tuple[str, str, str], ...] = ()
    """(file, key, value) of settings that override ours at the next boot."""
    addresses: tuple[tuple[str, str], ...] = ()
    """(address, device)"""
    routes: tuple[tuple[str, str], ...] = ()
    """(range, device)"""
    is_opt_noexec: bool = False
    dropping_chains: tuple[str, ...] = ()
    """Chains of nftables (`inet filter forward`) that drop all new forwarded connections. Those of iptables are left
    out, because flanneld adds its rules to them.
    """
    has_legacy_drop: bool = False
    """True if iptables-legacy drops forwarded packets, while the program `iptables` uses nftables."""
    has_default_route: bool = True
    has_ipv6_default: bool = False
    """True if the machine has a default route for IPv6."""
    name_servers: tuple[str, ...] = ()
    ports: Mapping[int, str] = field(default_factory=dict)
    """Ports that other programs listen on, with the program's name."""


class ReadMachineFacts(FactBase[MachineFacts]):
    def command(self, modules: Sequence[str], packages: Sequence[str]) -> str:
        pythons = "\n".join(f"{shlex.quote(release)}) python=python{version};;" for release, version in PYTHONS.items())
        script = (
            _SCRIPT.replace("MODULES", " ".join(modules))
            .replace("PACKAGES", " ".join(packages))
            .replace("PYTHONS", pythons)
        )
        return "sh -c '" + script.replace("'", "'\"'\"'") + "'"

    def process(self, output: list[str]) -> MachineFacts:
        return parse(output)


def parse(lines: Iterable[str]) -> MachineFacts:
    values: dict[str, list[str]] = {}
    for line in lines:
        key, _, value = line.partition("=")
        values.setdefault(key, []).append(value.strip())

    def get_value(key: str) -> str:
        return values.get(key, [""])[-1]

    def pairs(key: str) -> list[tuple[str, str]]:
        return [
            (first, rest) for first, space, rest in (entry.partition(" ") for entry in values.get(key, ())) if space
        ]

    return MachineFacts(
        release=get_value("release"),
        architecture=get_value("architecture"),
        uid=int(get_value("uid") or 0),
        systemd=get_value("systemd"),
        memory_mb=int(get_value("memory_kb") or 0) // 1024,
        disk_mb={where: int(free_kb) // 1024 for where, free_kb in pairs("disk") if free_kb.isdigit()},
        deployed=get_value("deployed") == "yes",
        clock_s=float(get_value("clock") or 0),
        swap=get_value("swap") == "on",
        apt=get_value("no_apt") == "",
        missing_modules=tuple(values.get("no_module", ())),
        missing_controllers=tuple(values.get("no_controller", ())),
        missing_packages=tuple(values.get("no_package", ())),
        sysctls_writable=get_value("read_only_sysctls") == "",
        sysctls=tuple((file, *rest.split(" ", 1)) for file, rest in pairs("sysctl") if " " in rest),
        addresses=tuple(pairs("address")),
        routes=tuple(pairs("route")),
        disabled_modules=tuple(values.get("disabled_module", ())),
        is_opt_noexec=get_value("opt_noexec") == "yes",
        dropping_chains=tuple(values.get("drops_forwarded", ())),
        has_legacy_drop=get_value("legacy_drops_forwarded") == "yes",
        has_default_route=get_value("no_default_route") == "",
        has_ipv6_default=get_value("ipv6_default") == "yes",
        name_servers=tuple(values.get("name_server", ())),
        ports={
            int(port): process_name.partition('"')[2].partition('"')[0] or "another program"
            for port, process_name in pairs("port")
            if port.isdigit()
        },
    )
