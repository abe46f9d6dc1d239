#!/bin/sh
set -eu
kubectl --namespace readiness-probe patch deployment/web --type=json \
    --patch='[{"op": "replace", "path": "/spec/template/spec/containers/0/readinessProbe/httpGet/path", "value": "/"}]'
