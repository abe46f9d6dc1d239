#!/bin/sh
set -eu
kfs cluster ssh --file inventories/lab.yaml worker-2 nft delete table inet hardening
