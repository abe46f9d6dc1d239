about: new dependencies need a new environment, including the project's package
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
  InstalledRelease: {current: d0 p1}
operations:
  - Python environment:
      - a new venv /opt/k8sfromscratch of /usr/bin/python3.11
      - unpack dependencies-d1.tar.gz into /opt/k8sfromscratch/lib/python3.11/site-packages
      - stamp /opt/k8sfromscratch/dependencies.stamp d1
      - remove our package
      - unpack project-p1.tar.gz into /opt/k8sfromscratch/lib/python3.11/site-packages
      - stamp /opt/k8sfromscratch/project.stamp p1
