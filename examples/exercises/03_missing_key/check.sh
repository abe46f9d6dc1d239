#!/bin/sh
. "$(dirname "$0")/../verdict.sh"
kubectl --namespace missing-key rollout status deployment/web --timeout=30s
