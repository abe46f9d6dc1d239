#!/bin/sh
set -eu
kubectl --namespace crash-loop rollout status deployment/web --timeout=30s
echo "Solved."
