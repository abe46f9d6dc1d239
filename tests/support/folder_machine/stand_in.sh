#!/bin/bash
# Sends the call of a program to the test, and runs the commands that the test returns. `machine.py` is the other side.

exec 8<>"/dev/tcp/127.0.0.1/$KFS_STAND_IN_PORT" || exit 125
printf '%s\0' $# "$PWD" "${0##*/}" "$@" >&8
read -r size_bytes <&8 && LC_ALL=C read -r -N "$size_bytes" commands <&8 || exit 125
exec 8<&-
eval "$commands"
