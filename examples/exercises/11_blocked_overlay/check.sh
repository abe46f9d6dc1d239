#!/bin/sh
. "$(dirname "$0")/../verdict.sh"
kubectl --namespace blocked-overlay rollout status deployment/client --timeout=30s
kubectl --namespace blocked-overlay exec deployment/client -- \
    timeout 30 sh -c 'until wget -q -O- -T 2 http://web 2>/dev/null; do sleep 1; done'
