about: The backend wireguard needs a package and a kernel module
groups: [workers]
data: {backend: wireguard}
facts:
  MissingPackages: [wireguard-tools]
  Files: {all: as wanted}
  MissingModules: [wireguard]
  KernelModules: {}
  WritableLimits: {}
  MissingUsers: []
  Sysctl:
    net.ipv4.ip_forward: 1
    net.bridge.bridge-nf-call-iptables: 1
    net.bridge.bridge-nf-call-ip6tables: 1
  InstalledRelease: {current: d1 p1}
operations:
  - System packages:
      - finish an interrupted dpkg
      - apt-get update
      - install wireguard-tools
  - Load modules, apply settings:
      - modprobe -a wireguard
