about: everything is up to date
groups: [workers]
facts:
  MissingPackages: []
  Files: {all: as wanted}
  MissingModules: []
  MissingUsers: []
  Sysctl:
    net.ipv4.ip_forward: 1
    net.bridge.bridge-nf-call-iptables: 1
    net.bridge.bridge-nf-call-ip6tables: 1
  FirstLines:
    /opt/k8sfromscratch/dependencies.stamp: d1
    /opt/k8sfromscratch/project.stamp: p1
operations: []
