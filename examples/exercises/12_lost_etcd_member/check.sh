#!/bin/sh
. "$(dirname "$0")/../verdict.sh"
kfs cluster check --file inventories/lab.yaml
