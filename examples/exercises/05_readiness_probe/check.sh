#!/bin/sh
. "$(dirname "$0")/../verdict.sh"
kubectl --namespace readiness-probe rollout status deployment/client --timeout=30s
kubectl --namespace readiness-probe exec deployment/client -- \
    timeout 30 sh -c 'until wget -q -O- -T 2 http://web 2>/dev/null; do sleep 1; done'
kubectl --namespace readiness-probe get deployment/web --output=jsonpath='{..readinessProbe}' | grep -q .
