about: the machine has booted without our list of modules
groups: [workers]
facts:
  MissingPackages: []
  Files: {/etc/modules-load.d/k8sfromscratch.conf: changed, all: as wanted}
  MissingModules: [br_netfilter]
  KernelModules: {}
  WritableLimits: {}
  MissingUsers: []
  Sysctl:
    net.ipv4.ip_forward: 1
    net.bridge.bridge-nf-call-iptables: absent
    net.bridge.bridge-nf-call-ip6tables: absent
  InstalledRelease: {current: d1 p1}
operations:
  - Kernel settings, users, the probe:
      - write /etc/modules-load.d/k8sfromscratch.conf
  - Load modules, apply settings:
      - modprobe -a br_netfilter
      - sysctl net.bridge.bridge-nf-call-iptables=1
      - sysctl net.bridge.bridge-nf-call-ip6tables=1
