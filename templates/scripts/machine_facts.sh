# Prints what the preflight checks, for `provisioning.connections.machine_facts`. Changes nothing.
# Ports of our own components and flanneld's routes (`proto 98`) are left out.

for f in /etc/os-release /usr/lib/os-release; do [ -e $f ] && (. $f; echo "release=$ID $VERSION_ID") && break; done
for p in awk find getent grep gzip sed tar xargs; do command -v $p >/dev/null || echo "no_program=$p"; done
echo "architecture=$(uname -m)"
echo "uid=$(id -u)"
echo "systemd=$(cat /proc/1/comm)"
systemctl --version | sed -n '1s/^/systemd_version=/p'
echo "kernel=$(uname -r)"
sed -n '/^KernelPageSize:/{s/^/page_size=/p;q}' /proc/self/smaps 2>/dev/null
[ -e /sys/fs/selinux/enforce ] && echo "selinux=$(cat /sys/fs/selinux/enforce)"
echo "memory_kb=$(awk '$1 == "MemTotal:" { print $2 }' /proc/meminfo)"
cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes 2>/dev/null | sed -n 's/^[0-9]/memory_limit=&/p'
[ -s /opt/k8sfromscratch/project.stamp ] && echo "deployed=yes"
for d in /opt /var/lib; do [ -d $d ] || d=/; echo "disk=$d $(df -Pk $d | awk 'NR == 2 { print $4 }')"; done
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
[ -w /proc/sys/kernel/shm_rmid_forced ] || echo "read_only_ipc_sysctls=yes"
for f in /etc/sysctl.d/9[1-9]*.conf /usr/lib/sysctl.d/9[1-9]*.conf /etc/sysctl.d/[a-z]*.conf; do
    [ -f "$f" ] && sed 's/[[:space:]]//g' "$f" | awk -v f="$f" -F= '!/^[#;]/ && NF == 2 { print "sysctl=" f " " $1 " " $2 }'
done
set --
for path in $DIRECTORIES; do
    d=$path
    until [ -e "${d:-/}" ] || [ -L "$d" ]; do d=${d%/*}; done
    d=${d:-/}
    if [ ! -d $d ]; then state=no_directory; elif [ -w $d ]; then state=writable; else state=read_only; fi
    echo "directory=$path $d $state"
    [ $state = no_directory ] || set -- "$@" $d
done
grep -qs KFS_INPUTS "$UNITS/kubelet.service" || stat --file-system --format='space=%n %S %b %a %c %d' "$@"
for d in /opt /opt/cni/bin; do
    until [ -d "${d:-/}" ]; do d=${d%/*}; done
    case ,$(findmnt --noheadings --output OPTIONS --target "${d:-/}" | tail -n 1), in *,noexec,*) echo "noexec=${d:-/}" ;; esac
done
grep -qs KFS_INPUTS "$UNITS/kubelet.service" || for d in $SHARED_MOUNTS; do
    case $(findmnt --noheadings --output PROPAGATION --target $d 2>/dev/null | tail -n 1) in
    shared*) ;;
    '') echo "unshared=$d missing" ;;
    *) echo "unshared=$d private" ;;
    esac
done
# The folders are in the order of their precedence. A drop-in hides those with its name in later folders.
set --
seen=' ' is_before_ours=yes
for folder in $(systemctl show --property=UnitPath --value); do
    [ $folder != "$UNITS" ] || is_before_ours=''
    [ -z "$is_before_ours" ] || for f in $folder/*.service; do [ ! -e "$f" ] || echo "unit_override=$f"; done
    for f in $folder/*service.d/*.conf; do
        case $seen in *" ${f#$folder} "*) continue ;; esac
        [ ! -e "$f" ] || { seen="$seen${f#$folder} "; set -- "$@" "$f"; }
    done
done
overriding='ExecStart|ExecCondition|Condition[A-Za-z]+|Assert[A-Za-z]+|Type|User|DynamicUser|RootDirectory|RootImage'
grep -lsE "^[[:space:]]*($overriding)[[:space:]]*=" "$@" /dev/null | sed 's/^/unit_override=/'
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
systemctl list-units --state=active --plain --no-legend containerd.service docker.service firewalld.service \
    NetworkManager.service systemd-networkd.service | sed 's/^/active=/; s/ .*//'
(cd "$UNITS" && grep -ls KFS_INPUTS kubelet.service containerd.service kfs-containerd.service docker.service) | sed 's/^/own=/'
for p in dockerd containerd; do
    for f in /usr/local/sbin/$p /usr/local/bin/$p /usr/sbin/$p /usr/bin/$p; do
        [ -x $f ] || continue
        echo "$p=$f"
        if grep -qs "^ExecStart=$f" "$UNITS/containerd.service" "$UNITS/kfs-containerd.service"; then
            echo "runs_own_containerd=yes"
            $f --version | awk '{ print "containerd_version=" $3 }'
        fi
        break
    done
done
for f in /etc/docker/daemon.json "$UNITS"/*.wants/docker.s*; do [ -e "$f" ] && echo "docker_configured=yes"; done
for f in /etc/cni/net.d/*.conf /etc/cni/net.d/*.conflist /etc/cni/net.d/*.json; do [ -e "$f" ] && echo "cni=$f"; done
for f in "$KUBERNETES"/manifests/etcd.yaml "$KUBERNETES"/manifests/kube-apiserver.yaml; do [ -e "$f" ] && echo "static_pod=$f"; done
set -- /etc/ssl/certs/*.0; [ -e "$1" ] || echo "no_ca_directory=yes"
for f in /etc/ssl/certs/ca-certificates.crt /etc/pki/tls/certs/ca-bundle.crt /etc/ssl/ca-bundle.pem \
    /etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem /etc/ssl/cert.pem; do
    [ -s $f ] && echo "ca_file=$f" && break
done
for i in -4 -6; do
ip $i -o address show 2>/dev/null | awk '{ split($4, a, "/"); print "address=" a[1] " " $2 }'
ip $i route show table main 2>/dev/null | awk '$1 != "default" && !/ proto 98 / { for (i = 2; i < NF; i++) if ($i == "dev") print "route=" $1 " " $(i + 1) }'
done
ip -4 route show table all 2>/dev/null | grep -q ^default || echo no_default_route=yes
ip -6 route show default 2>/dev/null | grep -q . && echo ipv6_default=yes
awk '$1 == "nameserver" { print "name_server=" $2 }' /etc/resolv.conf 2>/dev/null
ours=$(grep -lasE "/opt/k8sfromscratch|^/usr/local/lib/k8sfromscratch/" /proc/[0-9]*/cmdline)
command -v ss >/dev/null || cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | while read -r _ where _ state _; do
    [ "$state" != 0A ] || echo "port=$((0x${where##*:})) unknown"
done
ss -H -l -t -n -p 2>/dev/null | while read -r _ _ _ where _ who; do
    # systemd listens for a service that starts on demand.
    case $who in *'"systemd"'*) ! grep -qs "^ListenStream=.*:${where##*:}$" /etc/systemd/system/kfs-*.socket || continue ;; esac
    # A child that a service has just forked has its sockets too, and can be the first of the list.
    rest=$who
    while [ "$rest" != "${rest#*pid=}" ]; do
        rest=${rest#*pid=}
        case $ours in *"/proc/${rest%%[!0-9]*}/"*) continue 2 ;; esac
    done
    echo "port=${where##*:} ${who}"
done
true
