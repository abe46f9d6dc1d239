# Scripts that make plain Debian servers resemble other systems. They run as root, while the mirror is still reachable.

# No dpkg, apt, Python, nft, iptables or iproute2, no tables of protocols and time zones, and CAs at Red Hat's path.
master-1: |
  apt-get -qq update; apt-get -qq install --no-install-recommends ca-certificates >/dev/null
  mkdir -p /etc/pki/tls/certs; cp /etc/ssl/certs/ca-certificates.crt /etc/pki/tls/certs/ca-bundle.crt
  rm -rf /etc/ssl/certs /usr/lib/ssl /etc/protocols /etc/services /usr/share/zoneinfo /usr/lib/python3* /etc/apt /var/lib/dpkg
  rm -f /usr/bin/apt* /usr/bin/dpkg* /usr/bin/python3* /usr/bin/ip /usr/sbin/ip /usr/bin/ss /usr/sbin/bridge /usr/sbin/sysctl
  rm -f /etc/os-release; printf 'ID=rocky\nVERSION_ID=9.4\nPRETTY_NAME="Not Rocky Linux"\n' >/etc/os-release

# sudo-rs and Rust's coreutils, like Ubuntu 26.04, and a netplan whose pattern matches the pods' devices.
# A test of the lab captures packets here.
worker-1: |
  apt-get -qq update; apt-get -qq install --no-install-recommends sudo-rs rust-coreutils netplan-generator tcpdump >/dev/null
  for program in /usr/lib/cargo/bin/coreutils/*; do
      [ ! -e "/usr/bin/${program##*/}" ] || ln -sfn "$(readlink -f "$program")" "/usr/bin/${program##*/}"
  done
  ln -sf "$(command -v sudo-rs)" /usr/bin/sudo
  mkdir -p /etc/netplan
  (umask 077; echo 'network: {version: 2, ethernets: {all: {match: {name: "[cfv][nle]*"}, dhcp4: true}}}' >/etc/netplan/all.yaml)
  systemctl daemon-reload; networkctl reload

# NetworkManager, firewalld with its default zone, and a Docker that runs a container. Its administrator has opened the
# node ports, as the documentation says.
worker-2: |
  mkdir -p /etc/NetworkManager/conf.d
  printf '[main]\ndns=none\n[keyfile]\nunmanaged-devices=interface-name:host0\n' >/etc/NetworkManager/conf.d/uplink.conf
  apt-get -qq update
  apt-get -qq install --no-install-recommends network-manager firewalld docker.io docker-cli >/dev/null
  systemctl start NetworkManager firewalld; systemctl restart docker
  firewall-cmd --quiet --permanent --add-port=30000-32767/tcp; firewall-cmd --quiet --reload
  docker load --quiet --input /var/tmp/own.tar
  docker run --detach --restart=always --name=own busybox sleep 9999
