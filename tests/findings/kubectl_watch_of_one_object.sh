#!/bin/sh
# `kubectl get KIND NAME --watch` never prints a change that happens between its GET and the start of its watch.
#
# For one object, kubectl starts the watch at the present state, and drops the first event as a repetition. That event
# already contains the change. With `--field-selector=metadata.name=NAME`, kubectl continues at the version of its list,
# and prints the change. A script that waits for a line therefore sometimes waits in vain.
#
# A relay changes the object from 1 to 2 before it passes the watch on, and to 3 afterward.
# Seen with kubernetes-client and kubernetes-server 1.34.3, and etcd 3.4.16 (conda-forge). Output:
#
#     by name: 1 3
#     by field selector: 1 2 3
#
# Needs micromamba, openssl, python3 and a Linux x86-64 machine. Uses the ports 12679, 12680, 16743 and 16744 of
# 127.0.0.1. Fails if kubectl behaves differently.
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
export MAMBA_ROOT_PREFIX="$folder/mamba" HOME="$folder" KUBECONFIG="$folder/kubeconfig"
micromamba create --quiet --yes --prefix "$folder/programs" --channel conda-forge \
    kubernetes-server=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16 >/dev/null
PATH="$folder/programs/bin:$PATH"
openssl genrsa -out key.pem 2048 2>/dev/null
echo 'secret,admin,1,system:masters' >tokens.csv

cat >relay.py <<'END'
import ssl
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

TOKEN = {"Authorization": "Bearer secret"}
PATCH = {"Content-Type": "application/merge-patch+json"}


def send(method, path, body=None):
    context = ssl.create_default_context(cafile="certificates/apiserver.crt")
    connection = HTTPSConnection("127.0.0.1", 16743, context=context)
    connection.request(method, path, body, TOKEN | PATCH if body else TOKEN)
    return connection.getresponse()


def set_step(step):
    send("PATCH", "/api/v1/namespaces/default/configmaps/counter", b'{"data":{"step":"%d"}}' % step).close()


class Relay(BaseHTTPRequestHandler):
    def log_request(self, *_):
        pass

    def do_GET(self):
        is_watch = "watch=true" in self.path
        if is_watch:
            set_step(2)
            send("GET", "/api/v1/namespaces/default/configmaps").close()  # waits until the cache has the change
        with send("GET", self.path) as response:
            self.send_response(response.status)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            if is_watch:
                self.wfile.write(response.readline())
                set_step(3)
                self.wfile.write(response.readline())
            else:
                self.wfile.write(response.read())


ThreadingHTTPServer(("127.0.0.1", 16744), Relay).serve_forever()
END

etcd --data-dir=data --listen-client-urls=http://127.0.0.1:12679 --advertise-client-urls=http://127.0.0.1:12679 \
    --listen-peer-urls=http://127.0.0.1:12680 >etcd.log 2>&1 &
processes=$!
kube-apiserver --etcd-servers=http://127.0.0.1:12679 --bind-address=127.0.0.1 --secure-port=16743 \
    --cert-dir=certificates --token-auth-file=tokens.csv --authorization-mode=RBAC \
    --service-account-issuer=https://kubernetes.default.svc --service-account-signing-key-file=key.pem \
    --service-account-key-file=key.pem --service-cluster-ip-range=10.96.0.0/16 >server.log 2>&1 &
processes="$processes $!"
python3 relay.py &
processes="$processes $!"

direct() {
    kubectl --server=https://127.0.0.1:16743 --insecure-skip-tls-verify --token=secret "$@" >/dev/null
}
watch_steps() {
    direct create configmap counter --from-literal=step=1
    kubectl --server=http://127.0.0.1:16744 get configmap "$1" --watch --output='jsonpath={.data.step} ' | xargs
    direct delete configmap counter
}
until direct get namespace default 2>/dev/null; do sleep 1; done
by_name=$(watch_steps counter)
by_selector=$(watch_steps --field-selector=metadata.name=counter)
echo "by name: $by_name"
echo "by field selector: $by_selector"
[ "$by_name" = '1 3' ] && [ "$by_selector" = '1 2 3' ]
