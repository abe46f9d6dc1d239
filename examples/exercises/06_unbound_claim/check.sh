#!/bin/sh
set -eu
kubectl --namespace unbound-claim rollout status deployment/web --timeout=60s
echo "Solved."
