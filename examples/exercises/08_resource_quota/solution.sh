#!/bin/sh
set -eu
kubectl --namespace resource-quota set resources deployment/web --requests=memory=16Mi
