#!/bin/sh
set -eu
kubectl --namespace blocked-dns patch networkpolicy/client --type=json --patch='[{
    "op": "add",
    "path": "/spec/egress/-",
    "value": {
        "to": [{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "kube-system"}}}],
        "ports": [{"port": 53, "protocol": "UDP"}, {"port": 53, "protocol": "TCP"}]
    }
}]'
