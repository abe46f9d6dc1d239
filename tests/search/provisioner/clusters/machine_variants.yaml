# The variants of docs/howto/clusters/hardened_machines.md, by the first column of its tables. Scripts run as root.
# The deployment logs in as `deploy`. MACHINES is the address range of the machines.

# The deployment succeeds on a machine that has all variants of its section.
works:
  master-1:
    umask 077: |
      echo 'UMASK 077' >>/etc/login.defs
      sed -i '1i umask 077' ~deploy/.bashrc
      echo 'Defaults umask=0077, umask_override' >>/etc/sudoers.d/hardened
    noexec on /tmp, /var/tmp and /home: |
      for d in /tmp /var/tmp /home; do mount --bind $d $d; mount -o remount,bind,noexec,nosuid,nodev $d; done
    sudo with a password, which it never remembers: |
      echo 'deploy:it'\''s $ecret' | chpasswd
      echo 'deploy ALL=(ALL) ALL' >/etc/sudoers.d/deploy
      echo 'Defaults timestamp_timeout=0, lecture=always' >>/etc/sudoers.d/hardened
    sudo with requiretty, use_pty and a secure_path without sbin: |
      echo 'Defaults:deploy requiretty, use_pty, secure_path=/usr/bin:/bin' >>/etc/sudoers.d/hardened
    sshd without SFTP and forwarding, with MaxSessions 1 and MaxAuthTries 2: |
      sed -i /^Subsystem/d /etc/ssh/sshd_config
      printf 'DisableForwarding yes\nMaxSessions 1\nMaxAuthTries 2\n' >>/etc/ssh/sshd_config.d/hardened.conf
    a banner, and start files that print text: |
      echo 'Authorized users only' >/etc/issue.net
      echo 'Banner /etc/issue.net' >>/etc/ssh/sshd_config.d/hardened.conf
      sed -i '1i printf "hello\\nuid=7"; echo warning >&2' ~deploy/.bashrc
    a locale that is not installed: |
      sed -i '1i export LC_ALL=de_DE.UTF-8 LANGUAGE=de' ~deploy/.bashrc
    hidepid=2 on /proc: |
      mount -o remount,hidepid=2 /proc
    ip_forward=0 in an earlier sysctl file, and rp_filter=1: |
      printf 'net.ipv4.%s\n' ip_forward=0 conf.all.rp_filter=1 conf.default.rp_filter=1 >/etc/sysctl.d/60-hardened.conf
      sysctl -q -p /etc/sysctl.d/60-hardened.conf
    ufw that allows the machines and the pods: |
      apt-get -qq install ufw >/dev/null
      ufw allow 22/tcp
      ufw allow from MACHINES
      ufw allow from 10.244.0.0/16
      ufw --force enable
  worker-1:
    tcsh as login shell: |
      apt-get -qq install tcsh >/dev/null
      usermod --shell /bin/tcsh deploy
    iptables-legacy with the policy DROP for FORWARD: |
      apt-get -qq install iptables >/dev/null
      update-alternatives --quiet --set iptables /usr/sbin/iptables-legacy
      iptables -P FORWARD DROP
    Debian's Docker and containerd already run: |
      apt-get -qq install --no-install-recommends docker.io >/dev/null
      systemctl is-active docker containerd
    a host name of 64 characters with capitals, which does not resolve: |
      hostname Build-SERVER-with-a-very-long-name-0123456789.Corp.Example.ORG.x
  worker-2:
    fish as login shell: |
      apt-get -qq install --no-install-recommends fish >/dev/null
      usermod --shell /usr/bin/fish deploy
    nftables that drops all but the machines and the pods: |
      apt-get -qq install nftables >/dev/null
      nft -f - <<END
      table inet filter {
        chain input {
          type filter hook input priority 0; policy drop;
          iif lo accept; ct state established,related accept; ip saddr { MACHINES, 10.244.0.0/16 } accept
        }
        chain forward {
          type filter hook forward priority 0; policy drop;
          ip saddr 10.244.0.0/16 accept; ip daddr 10.244.0.0/16 accept
        }
      }
      END
    # Debian's programs, with the relations and the configuration of Docker's package.
    a package containerd.io that replaces containerd and runc: |
      cd /var/tmp; apt-get -qq download containerd runc 2>/dev/null
      for deb in containerd_*.deb runc_*.deb; do dpkg-deb -x $deb package; done
      mkdir package/DEBIAN
      echo 'disabled_plugins = ["cri"]' >package/etc/containerd/config.toml
      printf '%s\n' 'Package: containerd.io' 'Version: 1.7' 'Architecture: all' 'Maintainer: test' 'Description: test' \
        'Provides: containerd, runc' 'Conflicts: containerd, runc' >package/DEBIAN/control
      dpkg-deb -Znone --build package package.deb; dpkg -i package.deb; rm -r package *.deb
      systemctl enable --now containerd
    systemd-resolved's stub in resolv.conf: |
      servers=$(awk '$1 == "nameserver" { printf "%s ", $2 }' /etc/resolv.conf)
      apt-get -qq install systemd-resolved >/dev/null 2>&1
      mkdir -p /etc/systemd/resolved.conf.d
      printf '[Resolve]\nDNS=%s\n' "$servers" >/etc/systemd/resolved.conf.d/servers.conf
      systemctl restart systemd-resolved
      ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf

# The preflight reports `message` and changes nothing. `undo` restores the machine.
refused:
  master-1:
    a firewall that drops the cluster's ports:
      script: |
        apt-get -qq install nftables >/dev/null
        nft 'add table inet closed; add chain inet closed input { type filter hook input priority 0; }'
        nft 'add rule inet closed input tcp dport 6443 drop'
      undo: nft delete table inet closed; apt-get -qq purge nftables
      message: worker-1 cannot reach the TCP ports 6443
  worker-1:
    ip_forward=0 in a later sysctl file:
      script: echo 'net.ipv4.ip_forward = 0' >/etc/sysctl.d/99-later.conf
      undo: rm /etc/sysctl.d/99-later.conf
      message: /etc/sysctl.d/99-later.conf sets net.ipv4.ip_forward = 0 at every boot
    noexec on /opt:
      script: mount --bind /opt /opt; mount -o remount,bind,noexec /opt
      undo: umount /opt
      message: /opt is mounted with noexec
    iptables-legacy drops, while iptables uses nftables:
      script: apt-get -qq install iptables >/dev/null; iptables-legacy -P FORWARD DROP
      undo: iptables-legacy -P FORWARD ACCEPT
      message: iptables-legacy drops the packets of pods
  worker-2:
    nftables that drops all forwarded packets:
      script: |
        apt-get -qq install nftables >/dev/null
        nft 'add table inet closed; add chain inet closed pass { type filter hook forward priority 0; policy drop; }'
        nft 'add rule inet closed pass ct state established,related accept'
      undo: nft delete table inet closed
      message: nftables' chain inet closed pass drops the packets of pods
    no default route:
      script: ip route show default >/root/route; ip route delete default
      undo: ip route add $(cat /root/route)
      message: the machine has no default route
    only a local name server, such as dnsmasq:
      script: mv /etc/resolv.conf /root; echo 'nameserver 127.0.0.1' >/etc/resolv.conf
      undo: mv /root/resolv.conf /etc
      message: pods cannot reach the name server 127.0.0.1
