#!/bin/sh
set -eu
kubectl --namespace pending-pod set resources deployment/web --requests=cpu=100m
