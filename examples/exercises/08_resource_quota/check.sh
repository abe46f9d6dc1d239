#!/bin/sh
. "$(dirname "$0")/../verdict.sh"
kubectl --namespace resource-quota rollout status deployment/web --timeout=30s
kubectl --namespace resource-quota get resourcequota/memory
