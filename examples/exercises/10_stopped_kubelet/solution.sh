#!/bin/sh
set -eu
kfs cluster ssh --file inventories/lab.yaml worker-2 systemctl start kubelet
