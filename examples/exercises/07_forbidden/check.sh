#!/bin/sh
. "$(dirname "$0")/../verdict.sh"
can() {
    kubectl --namespace forbidden --as=system:serviceaccount:forbidden:reporter auth can-i "$@"
}
can list deployments.apps
if can list secrets || can delete deployments.apps; then
    echo "The account has more rights than it needs." >&2
    exit 1
fi
