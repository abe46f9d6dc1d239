#!/bin/sh
# kubectl 1.33 and earlier never recognize the present revision of a DaemonSet on clusters since Kubernetes 1.34.
#
# `kubectl rollout undo` compares the bytes of each ControllerRevision with its own encoding of the present template.
# Up to 1.33, this encoding contains `"creationTimestamp":null`. The controller of 1.34 omits the field
# (kubernetes/kubernetes#130989), so that the bytes always differ. An older kubectl then reports a rollback that changes
# nothing. Programs that compare revisions in the same way, with an older k8s.io/apimachinery, are also affected.
#
# Seen with kubernetes-server 1.34.3, kubernetes-client 1.33.4 and 1.34.3, and etcd 3.4.16 (all from conda-forge). Output:
#
#     kubectl 1.33.4: daemonset.apps/app rolled back
#     kubectl 1.34.3: daemonset.apps/app skipped rollback (current template already matches revision 1)
#
# Needs micromamba, openssl and a Linux x86-64 machine. Uses the ports 12379, 12380 and 16443 of 127.0.0.1. Fails if
# kubectl behaves differently.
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
micromamba create --quiet --yes --prefix "$folder/server" --channel conda-forge \
    kubernetes-server=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16 >/dev/null
micromamba create --quiet --yes --prefix "$folder/old" --channel conda-forge kubernetes-client=1.33.4 >/dev/null
cd "$folder"
openssl genrsa -out key.pem 2048 2>/dev/null
echo 'secret,admin,1,system:masters' >tokens.csv

server/bin/etcd --data-dir=data --listen-client-urls=http://127.0.0.1:12379 \
    --advertise-client-urls=http://127.0.0.1:12379 --listen-peer-urls=http://127.0.0.1:12380 >etcd.log 2>&1 &
etcd=$!
server/bin/kube-apiserver --etcd-servers=http://127.0.0.1:12379 --bind-address=127.0.0.1 --secure-port=16443 \
    --cert-dir=certificates --token-auth-file=tokens.csv --authorization-mode=RBAC \
    --service-account-issuer=https://kubernetes.default.svc --service-account-signing-key-file=key.pem \
    --service-account-key-file=key.pem --service-cluster-ip-range=10.96.0.0/16 >server.log 2>&1 &
server=$!

cat >kubeconfig <<'CONFIG'
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://127.0.0.1:16443", insecure-skip-tls-verify: true}}]
users: [{name: admin, user: {token: secret}}]
contexts: [{name: test, context: {cluster: test, user: admin}}]
current-context: test
CONFIG
export KUBECONFIG="$folder/kubeconfig"
new=$folder/server/bin/kubectl old=$folder/old/bin/kubectl
until "$new" get --raw /readyz >/dev/null 2>&1; do sleep 1; done
server/bin/kube-controller-manager --kubeconfig=kubeconfig --leader-elect=false --secure-port=0 >manager.log 2>&1 &
manager=$!

"$new" create -f - >/dev/null <<'MANIFEST'
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: app, namespace: default}
spec:
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec: {containers: [{name: app, image: example}]}
MANIFEST
until [ -n "$("$new" get controllerrevisions --output=name)" ]; do sleep 1; done
of_old=$("$old" rollout undo daemonset/app --to-revision=1)
of_new=$("$new" rollout undo daemonset/app --to-revision=1)
echo "kubectl 1.33.4: $of_old"
echo "kubectl 1.34.3: $of_new"
[ "$of_old" = "daemonset.apps/app rolled back" ]
[ "$of_new" = "daemonset.apps/app skipped rollback (current template already matches revision 1)" ]
