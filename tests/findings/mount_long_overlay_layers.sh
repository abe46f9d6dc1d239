#!/bin/sh
# The mount of Debian 13 rejects an overlay whose option `lowerdir` has more than 255 bytes.
#
# A few layers of a container or a machine reach this length. Debian 12's mount (2.38) accepts the same command. The newer
# one passes each option with fsconfig(2), which limits its length, and does not fall back to mount(2). Its message says
# only "wrong fs type, bad option, bad superblock". LIBMOUNT_FORCE_MOUNT2=always restores the old behavior.
#
# Seen with util-linux 2.41.5 on Linux 7.3. Output:
#
#     255 bytes: mounted
#     256 bytes: rejected
#     256 bytes with mount(2): mounted
#
# Needs root and mmdebstrap. Fails if the version or the output differs.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
chmod 755 "$folder" && cd "$folder"
mmdebstrap --quiet --variant=extract --include=mount trixie root
libraries=$folder/root/usr/lib/$(uname -m)-linux-gnu
mount="$(echo "$libraries"/ld-linux*) --library-path $libraries root/usr/bin/mount"
$mount --version | grep -qF 'util-linux 2.41.5 '

try() {
    first=$(printf '%0100d' 1) second=$(printf "%0$(($1 - 101))d" 2)
    mkdir -p "$first" "$second" merged
    # shellcheck disable=SC2086  # the loader, its options and the program
    unshare --mount $mount -t overlay -o "lowerdir=$first:$second" overlay merged 2>/dev/null && echo mounted || echo rejected
}
{
    echo "255 bytes: $(try 255)"
    echo "256 bytes: $(try 256)"
    echo "256 bytes with mount(2): $(export LIBMOUNT_FORCE_MOUNT2=always && try 256)"
} | tee seen
printf '255 bytes: mounted\n256 bytes: rejected\n256 bytes with mount(2): mounted\n' | cmp - seen
