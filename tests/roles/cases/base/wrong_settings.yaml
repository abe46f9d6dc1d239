about: a user disabled forwarding, deleted a file of ours and removed a package
groups: [workers]
facts:
  MissingPackages: [conntrack]
  Files: {/etc/sysctl.d/90-k8sfromscratch.conf: absent, all: as wanted}
  MissingModules: []
  WritableLimits: {}
  MissingUsers: []
  Sysctl:
    net.ipv4.ip_forward: 0
    net.bridge.bridge-nf-call-iptables: 1
    net.bridge.bridge-nf-call-ip6tables: 1
  InstalledRelease: {current: d1 p1}
operations:
  - System packages:
      - finish an interrupted dpkg
      - apt-get update
      - install conntrack
  - Kernel settings, users, the probe:
      - write /etc/sysctl.d/90-k8sfromscratch.conf
  - Load modules, apply settings:
      - sysctl net.ipv4.ip_forward=1
