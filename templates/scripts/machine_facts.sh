# Prints what the preflight checks, for `provisioning.connections.machine_facts`. Changes nothing.
# Ports of our own components and flanneld's routes (`proto 98`) are left out.

. /etc/os-release; echo "release=$ID $VERSION_ID"
echo "architecture=$(uname -m)"
echo "uid=$(id -u)"
echo "systemd=$(cat /proc/1/comm)"
echo "memory_kb=$(awk '$1 == "MemTotal:" { print $2 }' /proc/meminfo)"
cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes 2>/dev/null | sed -n 's/^[0-9]/memory_limit=&/p'
[ -s /opt/k8sfromscratch/project.stamp ] && echo "deployed=yes"
for d in /opt /var/lib; do echo "disk=$d $(df -Pk $d | awk 'NR == 2 { print $4 }')"; done
echo "clock=$(date +%s.%N)"
if ! systemd-detect-virt --quiet --container; then
    [ "$(wc -l </proc/swaps)" -gt 1 ] && echo "swap=on"
    for m in $MODULES; do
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
grep -qs . /sys/fs/cgroup/unified/cgroup.controllers && echo "split_controllers=yes"
[ -x /usr/bin/crun ] && echo "crun=yes"
grep -qsx /usr/bin/containerd /var/lib/dpkg/info/containerd.io.list && echo "other_containerd=yes"
if command -v apt-get >/dev/null; then
    missing= python=
    for pair in $PYTHONS; do [ "${pair%=*}" != "$ID-$VERSION_ID" ] || python=python${pair#*=}; done
    states=$(dpkg-query -W -f '<${Package} ${db:Status-Status}>' $python $PACKAGES 2>/dev/null)
    for p in $python $PACKAGES; do case $states in *"<$p installed>"*) ;; *) missing="$missing $p" ;; esac; done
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
ours=$(grep -lasE "/opt/k8sfromscratch|^/usr/local/lib/k8sfromscratch/" /proc/[0-9]*/cmdline)
ss -H -l -t -n -p 2>/dev/null | while read -r _ _ _ where _ who; do
    # A child that a service has just forked has its sockets too, and can be the first of the list.
    for pid in $(echo "$who" | grep -o 'pid=[0-9]*'); do
        case $ours in *"/proc/${pid#pid=}/"*) continue 2 ;; esac
    done
    echo "port=${where##*:} ${who}"
done
true
