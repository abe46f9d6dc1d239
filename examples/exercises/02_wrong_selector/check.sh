#!/bin/sh
. "$(dirname "$0")/../verdict.sh"
kubectl --namespace wrong-selector rollout status deployment/client --timeout=30s
kubectl --namespace wrong-selector exec deployment/client -- \
    timeout 30 sh -c 'until wget -q -O- -T 2 http://web 2>/dev/null; do sleep 1; done'
