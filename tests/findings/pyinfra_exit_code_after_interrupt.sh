#!/bin/sh
# pyinfra ends with the exit code 0 if SIGINT interrupts a deployment.
#
# Its signal handler prints "Exiting upon user request!" and calls sys.exit(0). In `pyinfra … && next-step`, and in a CI
# job that is canceled with SIGINT, an incomplete deployment therefore counts as a success. Programs usually end with 130.
#
# Seen with pyinfra 3.10. Output:
#
#     exit code 0, and the second operation has not run
#
# Needs pyinfra on PATH. Fails if pyinfra behaves differently.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
cat >deploy.py <<'DEPLOY'
import os

from pyinfra.operations import server

server.shell(commands=[f"kill -INT {os.getpid()}; sleep 2"])
server.shell(commands=["touch finished"])
DEPLOY
code=0
pyinfra @local deploy.py -y >log 2>&1 || code=$?
[ ! -e finished ]
echo "exit code $code, and the second operation has not run"
[ $code = 0 ]
