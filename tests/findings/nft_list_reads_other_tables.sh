#!/bin/sh
# `nft list counters table …` and `nft list tables` read every rule of every table, although they print none of them.
#
# `nft list table …` prints more, but reads only its own table. On a Kubernetes node, kube-proxy's table can have 60,000
# rules. A monitoring agent that lists three counters of its own table then needs 2.5 s instead of 0.02 s.
#
# Seen with nftables 1.0.6-2+deb12u2 from Debian 12. The option --debug=netlink shows the rules that nft reads. Output:
#
#     list counters table ip mine: reads 1 rule of the other table
#     list tables: reads 1 rule of the other table
#     list table ip mine: reads 0 rule of the other table
#
# Needs root, and Debian 12 with its package lists (`apt-get update`). Works in its own network namespace. Fails if the
# output differs.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
apt-get download --quiet=2 nftables=1.0.6-2+deb12u2 libnftables1=1.0.6-2+deb12u2 libnftnl11 libjansson4 libedit2 2>/dev/null
for package in *.deb; do dpkg --extract "$package" package; done

cat >listings <<'LISTINGS'
set -eu
export PATH="$PWD/package/usr/sbin:$PATH" LD_LIBRARY_PATH="$PWD/package/usr/lib/x86_64-linux-gnu"
nft 'add table ip other; add chain ip other web; add rule ip other web tcp dport 80 accept'
nft 'add table ip mine; add counter ip mine dropped'
for command in 'list counters table ip mine' 'list tables' 'list table ip mine'; do
    nft --debug=netlink "$command" >listing
    echo "$command: reads $(grep --count '^ip other web' listing) rule of the other table"
done
LISTINGS
unshare --net sh listings | tee output
[ "$(grep --only-matching 'reads [0-9]*' output | xargs)" = "reads 1 reads 1 reads 0" ]
