#!/bin/sh
set -eu
kubectl --namespace missing-key rollout status deployment/web --timeout=30s
echo "Solved."
