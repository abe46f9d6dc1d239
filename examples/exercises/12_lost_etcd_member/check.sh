#!/bin/sh
set -eu
kfs cluster check --file inventories/lab.yaml
echo "Solved."
