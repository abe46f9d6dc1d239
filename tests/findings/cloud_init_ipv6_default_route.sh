#!/bin/sh
# cloud-init turns the IPv6 default route `::/0` into a route to `::/64`.
#
# This happens with version 2 of the network configuration and the renderer for systemd-networkd. The IPv4 default route
# `0.0.0.0/0` beside it keeps its prefix length. Nothing reports an error: the machine boots without the route, and router
# advertisements may hide that. The deprecated key `gateway6` works.
#
# Seen with cloud-init 22.4.2-1+deb12u4 from Debian 12. Output:
#
#     Destination=0.0.0.0/0
#     Destination=::/64
#
# Needs root, systemd, python3-venv, and Debian 12 with its package lists (`apt-get update`). Fails if the output differs.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
apt-get download --quiet=2 cloud-init=22.4.2-1+deb12u4 python3-netifaces=0.11.0-2+b1 2>/dev/null
for file in *.deb; do dpkg --extract "$file" package; done
python3 -m venv venv
venv/bin/pip install --quiet --disable-pip-version-check \
    configobj==5.0.9 jinja2==3.1.6 jsonpatch==1.33 pyserial==3.5 pyyaml==6.0.2 requests==2.32.4

cat >network.yaml <<'END'
version: 2
ethernets:
  eth0:
    addresses: [192.0.2.2/24, "2001:db8::2/64"]
    routes:
      - {to: 0.0.0.0/0, via: 192.0.2.1}
      - {to: "::/0", via: "2001:db8::1"}
END
PYTHONPATH=package/usr/lib/python3/dist-packages venv/bin/python package/usr/bin/cloud-init devel net-convert \
    --network-data network.yaml --kind yaml --distro debian --output-kind networkd --directory root >/dev/null
grep --no-filename ^Destination root/etc/systemd/network/* | tee seen
printf 'Destination=0.0.0.0/0\nDestination=::/64\n' | cmp - seen
