#!/bin/sh
. "$(dirname "$0")/../verdict.sh"
kubectl --namespace pending-pod rollout status deployment/web --timeout=30s
