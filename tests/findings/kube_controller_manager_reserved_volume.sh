#!/bin/sh
# kube-controller-manager can bind a claim to a free volume although another volume is reserved for it by `claimRef`.
#
# It happens if the reserved volume has more access modes than the claim requests, and a free one has exactly these. The
# pod then gets the wrong data, such as an empty disk instead of a restored one. With equal modes, the reservation wins.
#
# Seen with kubernetes-server and kubernetes-client 1.34.3, and etcd 3.4.16 (all from conda-forge). Output:
#
#     same: same-reserved
#     more: more-free
#
# Needs micromamba, openssl and a Linux x86-64 machine. Uses the ports 12579, 12580 and 16643 of 127.0.0.1. Fails if
# kube-controller-manager behaves differently.
set -eu
folder=$(mktemp -d)
etcd='' server='' manager=''
finish() {
    for process in $manager $server $etcd; do
        kill -KILL "$process" 2>/dev/null || true
    done
    wait
    rm -rf "$folder"
}
trap finish EXIT
export MAMBA_ROOT_PREFIX="$folder/mamba" HOME="$folder"
micromamba create --quiet --yes --prefix "$folder/programs" --channel conda-forge \
    kubernetes-server=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16 >/dev/null
cd "$folder"
PATH="$folder/programs/bin:$PATH"
openssl genrsa -out key.pem 2048 2>/dev/null
echo 'secret,admin,1,system:masters' >tokens.csv

etcd --data-dir=data --listen-client-urls=http://127.0.0.1:12579 --advertise-client-urls=http://127.0.0.1:12579 \
    --listen-peer-urls=http://127.0.0.1:12580 >etcd.log 2>&1 &
etcd=$!
kube-apiserver --etcd-servers=http://127.0.0.1:12579 --bind-address=127.0.0.1 --secure-port=16643 \
    --cert-dir=certificates --token-auth-file=tokens.csv --authorization-mode=RBAC \
    --service-account-issuer=https://kubernetes.default.svc --service-account-signing-key-file=key.pem \
    --service-account-key-file=key.pem --service-cluster-ip-range=10.96.0.0/16 >server.log 2>&1 &
server=$!
as_admin() {
    kubectl --server=https://127.0.0.1:16643 --token=secret --insecure-skip-tls-verify "$@"
}
until as_admin get namespace default >/dev/null 2>&1; do sleep 1; done

create_volume() { # class, suffix, access modes, claimRef
    as_admin create -f - >/dev/null <<MANIFEST
apiVersion: v1
kind: PersistentVolume
metadata: {name: $1-$2}
spec: {storageClassName: $1, accessModes: [$3], claimRef: $4, capacity: {storage: 1Gi}, hostPath: {path: /srv/$1-$2}}
MANIFEST
    as_admin wait "pv/$1-$2" --for=jsonpath='{.status.phase}'=Available --timeout=120s >/dev/null
}
bind() { # name of the claim and its class, access modes of the reserved volume
    create_volume "$1" free ReadWriteOnce null
    create_volume "$1" reserved "$2" "{namespace: default, name: $1}"
    as_admin create -f - >/dev/null <<MANIFEST
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: $1}
spec: {storageClassName: $1, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
MANIFEST
    as_admin wait "pvc/$1" --for=jsonpath='{.status.phase}'=Bound --timeout=120s >/dev/null
    as_admin get "pvc/$1" --output=jsonpath='{.metadata.name}: {.spec.volumeName}'
}

cat >kubeconfig <<'CONFIG'
clusters: [{name: local, cluster: {server: "https://127.0.0.1:16643", insecure-skip-tls-verify: true}}]
users: [{name: admin, user: {token: secret}}]
contexts: [{name: local, context: {cluster: local, user: admin}}]
current-context: local
CONFIG
kube-controller-manager --kubeconfig=kubeconfig --controllers=persistentvolume-binder-controller --secure-port=0 \
    --leader-elect=false >manager.log 2>&1 &
manager=$!
same=$(bind same ReadWriteOnce)
more=$(bind more 'ReadWriteOnce, ReadOnlyMany')
printf '%s\n' "$same" "$more"
[ "$same, $more" = 'same: same-reserved, more: more-free' ]
