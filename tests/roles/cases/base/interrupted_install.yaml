about: the dependencies were unpacked, but the project's package was not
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
    /opt/k8sfromscratch/project.stamp: absent
operations:
  - Python environment:
      - remove our package
      - unpack project-p1.tar.gz into /opt/k8sfromscratch/lib/python3.11/site-packages
      - stamp /opt/k8sfromscratch/project.stamp p1
