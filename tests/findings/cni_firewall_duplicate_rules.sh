#!/bin/sh
# The CNI plugin `firewall` writes its common rules twice if pods start together.
#
# Each call looks whether the jump to the chain CNI-ADMIN exists, and adds it otherwise. Nothing locks both steps, so that two
# calls can add it. The plugin never removes the jump. A program that cleans up after the last pod and deletes one rule for
# each chain therefore fails: the second one keeps CNI-ADMIN in use. It must delete rules until none is left.
#
# Seen with containernetworking-plugins 1.1.1+ds1-3+b5 and iptables 1.8.9 from Debian 12, mostly in the first round of
# four calls. Output, with another number:
#
#     round 1: 2 jumps to CNI-ADMIN
#     after one is deleted: iptables v1.8.9 (nf_tables):  CHAIN_DEL failed (Device or resource busy): chain CNI-ADMIN
#
# Needs root, iptables, at least two processors, and Debian 12 with its package lists (`apt-get update`). Works in its own
# network namespace. Fails if the plugin writes each rule once in 100 rounds.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
apt-get download --quiet=2 containernetworking-plugins=1.1.1+ds1-3+b5 2>/dev/null
dpkg --extract containernetworking-plugins_*.deb package

cat >rounds <<'ROUNDS'
set -eu
export CNI_COMMAND=ADD CNI_NETNS=/proc/self/ns/net CNI_IFNAME=eth0 CNI_PATH=package/usr/lib/cni
for round in $(seq 100); do
    for pod in 1 2 3 4; do
        result='{"cniVersion": "0.4.0", "ips": [{"version": "4", "address": "10.1.0.'$pod'/24"}]}'
        echo '{"cniVersion": "0.4.0", "name": "pods", "type": "firewall", "backend": "iptables", "prevResult": '"$result"'}' |
            CNI_CONTAINERID=pod-$pod package/usr/lib/cni/firewall >/dev/null &
    done
    wait
    jumps=$(iptables --list-rules CNI-FORWARD | grep --count -- '-j CNI-ADMIN')
    if [ "$jumps" -gt 1 ]; then
        echo "round $round: $jumps jumps to CNI-ADMIN"
        iptables --delete CNI-FORWARD -m comment --comment "CNI firewall plugin admin overrides" -j CNI-ADMIN
        ! iptables --delete-chain CNI-ADMIN 2>error || exit 1
        echo "after one is deleted: $(cat error)"
        exit 0
    fi
    iptables --flush
    iptables --delete-chain
done
echo "each rule was written once" >&2
exit 1
ROUNDS
unshare --net sh rounds
