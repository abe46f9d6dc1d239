#!/bin/sh
. "$(dirname "$0")/../verdict.sh"
kubectl --namespace unbound-claim rollout status deployment/web --timeout=60s
