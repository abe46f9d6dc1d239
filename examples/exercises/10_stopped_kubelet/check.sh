#!/bin/sh
. "$(dirname "$0")/../verdict.sh"
timeout 30 sh -c 'until kubectl get --raw=/api/v1/nodes/worker-2/proxy/healthz 2>/dev/null; do sleep 1; done'
kubectl wait node/worker-2 --for=condition=Ready --timeout=30s
