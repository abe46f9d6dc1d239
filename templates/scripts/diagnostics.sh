# Collects states and logs for a bug report. Each part is a line `@@@ NAME` and its output in base64. $1 limits its time.
# No command prints a key, the environment or the arguments of a user's process, or the log of a pod outside of kube-system.

limit=$1 lines=5000
units=$(cd "$UNITS" && grep -ls KFS_INPUTS *.service)
get='import sys, urllib.request as u; print(u.build_opener(u.ProxyHandler({})).open(sys.argv[1]).read().decode())'
export PYTHON PKI UNITS VENV LAYERS lines units get

part() { echo "@@@ $1"; timeout "$limit" sh -c "$2" 2>&1 </dev/null | base64 -w 8000; echo; }

part system.txt 'date -u; uname -a; uptime; free -m; df -h; df -i; cat /etc/os-release /proc/pressure/*'
part versions.txt '$PYTHON -c "import k8sfromscratch as k; print(k.__version__)"; head $VENV*/*.stamp; ls $LAYERS
    containerd --version; runc --version; crun --version 2>/dev/null; systemctl --version'
part processes.txt 'ps -eo pid,ppid,user,stat,etime,time,rss,comm'
part services.txt 'systemctl --failed; systemctl list-timers; for u in $units; do echo
    systemctl show $u --property=Id,ActiveState,SubState,Result,NRestarts,ActiveEnterTimestamp,MemoryCurrent; done'
part units.txt 'systemctl cat $units'
part network.txt 'ip address; ip route; ip -6 route; ip neighbor; bridge fdb; ss -tulpn; cat /etc/cni/net.d/*'
part firewall.txt 'nft list ruleset; iptables-save'
part containers.txt 'ctr -n k8s.io containers list; ctr -n k8s.io tasks list; ctr -n k8s.io images list'
part files.txt "ls -lR $KUBERNETES $ETCD_DATA/"
part certificates.txt 'for f in $(find $PKI -name "*.crt"); do echo $f; openssl x509 -in $f -noout -subject -dates; done'
part etcd.txt '[ ! -e $UNITS/etcd.service ] || for p in health metrics; do
    $PYTHON -c "$get" http://127.0.0.1:2381/$p 2>&1 | grep -v "^ "; done'
part logs/kernel.log 'journalctl --no-pager --dmesg --lines=$lines'
part logs/kube-system-pods.log 'tail --verbose --lines=$((lines / 10)) /var/log/pods/kube-system_*/*/*.log'
for u in $units; do part "logs/$u.log" "journalctl --no-pager -o short-iso-precise --lines=$lines -u $u"; done

# The control host removes these values from all other parts.
echo "@@@ secrets"
sed -n 's/^[ -]*secret: *//p; s/^[^#]*\(access_key\|token\) *= *//Ip' "$ENCRYPTION" \
    "$KUBERNETES/backup/s3_credentials" 2>/dev/null | base64 -w 8000
