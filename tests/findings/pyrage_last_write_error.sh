#!/bin/sh
# pyrage reports success although the last write of `encrypt_io` or `encrypt_file` has failed.
#
# If the disk fills during the last kilobytes, the caller keeps a shortened file that cannot be decrypted. The failure
# of an earlier write is reported. /dev/full stands in for the full disk.
#
# Seen with pyrage 1.4.0. Output:
#
#     encrypt_io and encrypt_file wrote to /dev/full without an error
#
# Needs python3 with venv. Fails if pyrage behaves differently.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
python3 -m venv venv
venv/bin/pip install --quiet --disable-pip-version-check pyrage==1.4.0
echo text >plain
venv/bin/python - <<'PROGRAM'
import io

import pyrage

key = pyrage.x25519.Identity.generate()
public = [key.to_public()]
with open("/dev/full", "wb", buffering=0) as full:
    pyrage.encrypt_io(io.BytesIO(b"text"), full, public)
pyrage.encrypt_file("plain", "/dev/full", public)
print("encrypt_io and encrypt_file wrote to /dev/full without an error")
PROGRAM
