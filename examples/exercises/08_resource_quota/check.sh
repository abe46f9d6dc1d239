#!/bin/sh
set -eu
kubectl --namespace resource-quota rollout status deployment/web --timeout=30s
kubectl --namespace resource-quota get resourcequota/memory
echo "Solved."
