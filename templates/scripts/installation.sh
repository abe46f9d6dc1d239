# Prints what earlier deployments have installed, for `provisioning.connections.installation`. Changes nothing.

echo "uid=$(id -u)"
ip -o address show 2>/dev/null | awk '{ split($4, a, "/"); print "address=" a[1] }'
(cd "$UNITS" && grep -Es "KFS_INPUTS|^ *--($FLAGS)=|^ *(kube-proxy|flanneld) " etcd.service kube-apiserver.service kubelet.service \
    kube-controller-manager.service kube-proxy.service flanneld.service apiserver-balancer.service) | sed 's/^/unit=/'
[ -s "$ETCD_DATA/db/data.mdb" ] || [ -n "$(ls -A "$ETCD_DATA/wal" 2>/dev/null)" ] && echo etcd_data=yes
[ -e "$ETCD_DATA/restore-unfinished" ] && echo restore_unfinished=yes
[ -e "$EXTERNAL_ETCD" ] && echo external_etcd=yes
[ -d "$ORIGINAL_STATE" ] && echo remembered=yes
[ -s "$VENV/project.stamp" ] && [ -x "$PYTHON" ] && echo python=yes
[ -s /etc/cni/net.d/10-flannel.conflist ] && echo overlay=yes
for f in /etc/cni/net.d/*.conf*; do [ -e "$f" ] && echo network=yes; done
for f in /var/lib/kubelet/pods/*; do [ -e "$f" ] && echo pods=yes; break; done
for f in $CERTIFICATES; do [ -s "$PKI/$f" ] && echo "certificate=$f $(tr '\n' '|' <"$PKI/$f")"; done
key() { echo "key=$1 $(tr -d '[:space:]' | sha256sum)"; }
for f in $SHIPPED_KEYS; do [ -s "$PKI/$f" ] && key "$f" <"$PKI/$f"; done
[ -s "$ENCRYPTION" ] && sed -n 's/^[ -]*secret://p' "$ENCRYPTION" | key "$ENCRYPTION_KEY"
if [ -e "$UNITS/etcd.service" ]; then
    case $(systemctl is-active etcd.service) in active | activating) echo etcd_started=yes ;; esac
fi
if [ -e "$UNITS/kube-apiserver.service" ]; then
    systemctl --quiet is-active kube-apiserver || systemctl --quiet is-enabled kube-apiserver && echo serving=yes
fi
true
