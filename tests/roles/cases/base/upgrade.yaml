about: new code is prepared beside the one that the services run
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
  InstalledRelease: {current: d1 p0, units: [kubelet.service]}
operations:
  - Python environment:
      - an empty /opt/k8sfromscratch.next for the same dependencies
      - remove our package
      - unpack project-p1.tar.gz into /opt/k8sfromscratch.next/lib/python3.11/site-packages
      - stamp /opt/k8sfromscratch.next/project.stamp p1
  - Left to the rollout:
      - switch to the new code
