#!/bin/sh
set -eu
kfs cluster apply --file inventories/lab.yaml
