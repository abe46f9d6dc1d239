#!/bin/sh
set -eu
kubectl --namespace missing-key patch configmap/web --patch='{"data": {"color": "blue"}}'
kubectl --namespace missing-key rollout restart deployment/web
