#!/bin/sh
set -eu
kubectl --namespace crash-loop set env deployment/web PORT=8080
