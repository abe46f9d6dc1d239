about: the machine has booted without our list of modules
groups: [workers]
facts:
  MissingPackages: []
  Files: {/etc/modules-load.d/k8sfromscratch.conf: changed, all: as wanted}
  MissingModules: [br_netfilter]
  MissingUsers: []
  FirstLines:
    /proc/sys/net/ipv4/ip_forward: 1
    /proc/sys/net/bridge/bridge-nf-call-iptables: absent
    /proc/sys/net/bridge/bridge-nf-call-ip6tables: absent
    /opt/k8sfromscratch/dependencies.stamp: d1
    /opt/k8sfromscratch/project.stamp: p1
operations:
  - Kernel settings, users, the probe:
      - write /etc/modules-load.d/k8sfromscratch.conf
  - Load modules, apply settings:
      - modprobe --all br_netfilter
      - sysctl --quiet --write net.bridge.bridge-nf-call-iptables=1
      - sysctl --quiet --write net.bridge.bridge-nf-call-ip6tables=1
