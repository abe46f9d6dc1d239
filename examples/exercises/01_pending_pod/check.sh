#!/bin/sh
set -eu
kubectl --namespace pending-pod rollout status deployment/web --timeout=30s
echo "Solved."
