#!/bin/sh
set -eu
kubectl --namespace wrong-selector set selector service/web app=web
