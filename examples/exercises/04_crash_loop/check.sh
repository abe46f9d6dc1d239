#!/bin/sh
. "$(dirname "$0")/../verdict.sh"
kubectl --namespace crash-loop rollout status deployment/web --timeout=30s
