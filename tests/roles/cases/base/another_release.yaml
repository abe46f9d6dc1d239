about: Debian 13 has Python 3.13, and the control host cannot compile bytecode for it
groups: [workers]
arguments: {python: "3.13", compiled: false}
facts:
  MissingPackages: all
  Files: {all: absent}
  MissingModules: []
  WritableLimits: {}
  MissingUsers: all
  Sysctl:
    net.ipv4.ip_forward: 0
    net.bridge.bridge-nf-call-iptables: absent
    net.bridge.bridge-nf-call-ip6tables: absent
  InstalledRelease: {}
operations:
  - System packages:
      - finish an interrupted dpkg
      - apt-get update
      - install python3.13 libstdc++6 ca-certificates iproute2 nftables iptables conntrack procps
  - Kernel settings, users, the probe:
      - write /usr/local/lib/k8sfromscratch/probe.py 755 root:root
      - write /etc/sysctl.d/00-k8sfromscratch.conf
      - write /etc/modules-load.d/k8sfromscratch.conf
      - write /etc/sysctl.d/90-k8sfromscratch.conf
      - write /etc/sysusers.d/k8sfromscratch.conf
  - Load modules, apply settings:
      - sysctl net.ipv4.ip_forward=1
      - sysctl net.bridge.bridge-nf-call-iptables=1
      - sysctl net.bridge.bridge-nf-call-ip6tables=1
  - Users of the components:
      - systemd-sysusers
  - Python environment:
      - a new venv /opt/k8sfromscratch of /usr/bin/python3.13
      - unpack dependencies-d1.tar.gz into /opt/k8sfromscratch/lib/python3.13/site-packages
      - compile /opt/k8sfromscratch/lib/python3.13/site-packages
      - stamp /opt/k8sfromscratch/dependencies.stamp d1
      - remove our package
      - unpack project-p1.tar.gz into /opt/k8sfromscratch/lib/python3.13/site-packages
      - compile /opt/k8sfromscratch/lib/python3.13/site-packages/k8sfromscratch
      - stamp /opt/k8sfromscratch/project.stamp p1
