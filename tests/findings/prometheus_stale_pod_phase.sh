#!/bin/sh
# Prometheus's discovery role `endpointslice` does not update the labels of a target when its pod changes.
#
# The role reads the pod only after a change of the EndpointSlice or the Service. If the slice's last change arrives before
# the pod's, `__meta_kubernetes_pod_phase` stays Pending. A rule that drops pending pods then drops a running one.
# https://github.com/prometheus/prometheus/issues/11305 reports the same for the role `endpoints`.
#
# Seen with prometheus 2.53.3+ds1-2 from Debian 13, and with kubernetes-server and kubernetes-client 1.34.3 and etcd 3.4.16
# from conda-forge. Output:
#
#     after the pod's change: pod=Running endpointslice=Pending
#     after the slice's change: pod=Running endpointslice=Running
#
# Needs root, micromamba, mmdebstrap, curl, openssl and Debian 12 or 13.
# Uses the ports 12479, 12480, 16543 and 19090 of 127.0.0.1. Fails if Prometheus behaves differently.
set -eu
folder=$(mktemp -d)
etcd='' server='' prometheus=''
finish() {
    for process in $prometheus $server $etcd; do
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
chmod 755 "$folder"
mmdebstrap --quiet --variant=extract --include=prometheus=2.53.3+ds1-2 trixie package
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
wait_for() {
    for _ in $(seq 120); do
        "$@" >/dev/null 2>&1 && return
        sleep 1
    done
    "$@"
}
wait_for as_admin get namespace default

as_admin create serviceaccount default >/dev/null
as_admin run app --image=example >/dev/null
as_admin patch pod app --subresource=status --patch='{"status": {"podIP": "192.0.2.1"}}' >/dev/null
as_admin create -f - >/dev/null <<MANIFEST
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: app}
addressType: IPv4
ports: [{port: 80}]
endpoints: [{addresses: [192.0.2.1], targetRef: {kind: Pod, namespace: default, name: app}}]
MANIFEST

echo 'scrape_configs:' >prometheus.yml
for role in pod endpointslice; do
    cat >>prometheus.yml <<JOB
- job_name: $role
  kubernetes_sd_configs:
  - role: $role
    api_server: https://127.0.0.1:16543
    authorization: {credentials: secret}
    tls_config: {insecure_skip_verify: true}
  relabel_configs:
  - {source_labels: [__meta_kubernetes_pod_name], regex: app, action: keep}
  - {target_label: __address__, replacement: "127.0.0.1:19090"} # the pod's address does not exist
JOB
done
package/usr/bin/prometheus --config.file=prometheus.yml --storage.tsdb.path=series \
    --web.listen-address=127.0.0.1:19090 >prometheus.log 2>&1 &
prometheus=$!
read_phase() {
    curl --silent "http://127.0.0.1:19090/api/v1/targets?scrapePool=$1" | sed -n 's/.*_pod_phase":"\([A-Za-z]*\)".*/\1/p'
}
has_phase() {
    [ "$(read_phase "$1")" = "$2" ]
}
wait_for has_phase endpointslice Pending

as_admin patch pod app --subresource=status --patch='{"status": {"phase": "Running"}}' >/dev/null
wait_for has_phase pod Running
sleep 20 # Prometheus applies discovered changes every 5 s
echo "after the pod's change: pod=$(read_phase pod) endpointslice=$(read_phase endpointslice)"
has_phase endpointslice Pending

as_admin annotate endpointslice app changed=true >/dev/null
wait_for has_phase endpointslice Running
echo "after the slice's change: pod=$(read_phase pod) endpointslice=$(read_phase endpointslice)"
