#!/bin/sh
set -eu
kubectl --namespace forbidden patch role/reporter --type=json \
    --patch='[{"op": "replace", "path": "/rules/0/apiGroups", "value": ["apps"]}]'
