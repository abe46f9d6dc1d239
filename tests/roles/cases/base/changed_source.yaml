about: only the project's package has changed; the dependencies remain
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
  InstalledRelease: {current: d1 p0}
operations:
  - Python environment:
      - remove our package
      - unpack project-p1.tar.gz into /opt/k8sfromscratch/lib/python3.11/site-packages
      - stamp /opt/k8sfromscratch/project.stamp p1
