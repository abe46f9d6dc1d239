#!/bin/sh
# Ansible's module kubernetes.core.k8s_rollback can take the previous revision from another Deployment.
#
# It selects the ReplicaSets by the keys of the Deployment's selector, and ignores the values. Two Deployments with the
# usual labels `app=api` and `app=web` thus share their histories. The apiserver then rejects the rollback of `web`,
# because the template of `api` does not match its selector. `kubectl rollout undo` succeeds.
#
# Seen with ansible 12.3.0 and kubernetes 37.0.3 (PyPI), and with kubernetes-server and kubernetes-client 1.34.3 and etcd
# 3.4.16 (conda-forge). Output:
#
#     k8s_rollback of web has sent the labels {"app":"api"}
#     deployment.apps/web rolled back
#
# Needs micromamba, openssl, python3-venv and a Linux x86-64 machine. Uses the ports 12579, 12580 and 16643 of 127.0.0.1.
# Fails if the module behaves differently.
set -eu
folder=$(mktemp -d)
processes=''
finish() {
    for process in $processes; do
        kill -KILL "$process" 2>/dev/null || true
    done
    wait
    rm -rf "$folder"
}
trap finish EXIT
cd "$folder"
python3 -m venv venv
venv/bin/pip install --quiet --disable-pip-version-check --no-compile ansible==12.3.0 kubernetes==37.0.3
export MAMBA_ROOT_PREFIX="$folder/mamba" HOME="$folder" KUBECONFIG="$folder/kubeconfig" LC_ALL=C.UTF-8
micromamba create --quiet --yes --prefix "$folder/programs" --channel conda-forge \
    kubernetes-server=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16 >/dev/null
PATH="$folder/programs/bin:$PATH"
openssl genrsa -out key.pem 2048 2>/dev/null
echo 'secret,admin,1,system:masters' >tokens.csv
{
    kubectl config set-cluster local --server=https://127.0.0.1:16643 --insecure-skip-tls-verify
    kubectl config set-credentials admin --token=secret
    kubectl config set-context local --cluster=local --user=admin
    kubectl config use-context local
} >/dev/null

etcd --data-dir=data --listen-client-urls=http://127.0.0.1:12579 --advertise-client-urls=http://127.0.0.1:12579 \
    --listen-peer-urls=http://127.0.0.1:12580 >etcd.log 2>&1 &
processes=$!
kube-apiserver --etcd-servers=http://127.0.0.1:12579 --bind-address=127.0.0.1 --secure-port=16643 \
    --cert-dir=certificates --token-auth-file=tokens.csv --authorization-mode=RBAC \
    --service-account-issuer=https://kubernetes.default.svc --service-account-signing-key-file=key.pem \
    --service-account-key-file=key.pem --service-cluster-ip-range=10.96.0.0/16 >server.log 2>&1 &
processes="$processes $!"
until kubectl get namespace default >/dev/null 2>&1; do sleep 1; done
kube-controller-manager --kubeconfig="$KUBECONFIG" --controllers=deployment --leader-elect=false --secure-port=0 \
    >controllers.log 2>&1 &
processes="$processes $!"

wait_for_revision() {
    kubectl wait "deployment/$1" --for="jsonpath={.metadata.annotations.deployment\.kubernetes\.io/revision}=$2" >/dev/null
}
for name in api web; do
    kubectl create deployment "$name" --image=example:1 >/dev/null
    wait_for_revision "$name" 1
done
kubectl set image deployment/web example=example:2 >/dev/null
wait_for_revision web 2

venv/bin/ansible localhost --module-name=kubernetes.core.k8s_rollback \
    --args='api_version=apps/v1 kind=Deployment namespace=default name=web' </dev/null >ansible.log 2>&1 || true
sent=$(tr -d '\\' <ansible.log | grep --only-matching --max-count=1 '{"app":"[a-z]*"}' | head -1)
echo "k8s_rollback of web has sent the labels $sent"
kubectl rollout undo deployment/web
[ "$sent" = '{"app":"api"}' ]
