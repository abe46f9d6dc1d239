about: everything is up to date
groups: [workers]
facts:
  MissingPackages: []
  Files: {all: as wanted}
  MissingModules: []
  WritableLimits: {}
  MissingUsers: []
  Sysctl:
    net.ipv4.ip_forward: 1
    net.bridge.bridge-nf-call-iptables: 1
    net.bridge.bridge-nf-call-ip6tables: 1
  InstalledRelease: {current: d1 p1}
operations: []
