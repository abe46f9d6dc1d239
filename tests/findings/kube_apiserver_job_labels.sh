#!/bin/sh
# kube-apiserver adds its generated labels to a Job itself only if the manifest gives the Job no labels.
#
# `kubectl get jobs --selector=job-name=NAME` therefore finds some Jobs and not others. The server copies the labels of the
# pod template to a Job without labels. It then adds `job-name` and others to the template, and the copy gets them too. A Job
# with labels of its own keeps only these. The pods of both have the generated labels.
#
# Seen with kubernetes-server and kubernetes-client 1.34.3, and etcd 3.4.16 (all from conda-forge). Output:
#
#     Jobs with the label job-name: job.batch/without-labels
#
# Needs micromamba, openssl and a Linux x86-64 machine. Uses the ports 12479, 12480 and 16543 of 127.0.0.1. Fails if
# kube-apiserver behaves differently.
set -eu
folder=$(mktemp -d)
etcd='' server=''
finish() {
    for process in $server $etcd; do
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

etcd --data-dir=data --listen-client-urls=http://127.0.0.1:12479 --advertise-client-urls=http://127.0.0.1:12479 \
    --listen-peer-urls=http://127.0.0.1:12480 >etcd.log 2>&1 &
etcd=$!
kube-apiserver --etcd-servers=http://127.0.0.1:12479 --bind-address=127.0.0.1 --secure-port=16543 \
    --cert-dir=certificates --token-auth-file=tokens.csv --authorization-mode=RBAC \
    --service-account-issuer=https://kubernetes.default.svc --service-account-signing-key-file=key.pem \
    --service-account-key-file=key.pem --service-cluster-ip-range=10.96.0.0/16 >server.log 2>&1 &
server=$!
as_admin() {
    kubectl --server=https://127.0.0.1:16543 --token=secret --insecure-skip-tls-verify "$@"
}
until as_admin get namespace default >/dev/null 2>&1; do sleep 1; done

for labels in '' 'team: blue'; do
    name=$([ -n "$labels" ] && echo with-labels || echo without-labels)
    as_admin create -f - >/dev/null <<MANIFEST
apiVersion: batch/v1
kind: Job
metadata: {name: $name, labels: {$labels}}
spec:
  template:
    metadata: {labels: {app: example}}
    spec: {restartPolicy: Never, containers: [{name: app, image: example}]}
MANIFEST
done
found=$(as_admin get jobs --selector=job-name --output=name)
echo "Jobs with the label job-name: $found"
[ "$found" = job.batch/without-labels ]
