about: a low limit is raised, and the owner's higher one stays
groups: [workers]
facts:
  MissingPackages: []
  Files: {all: as wanted}
  MissingModules: []
  WritableLimits: {fs.inotify.max_user_instances: 128, fs.inotify.max_user_watches: 4000000}
  MissingUsers: []
  Sysctl:
    net.ipv4.ip_forward: 1
    net.bridge.bridge-nf-call-iptables: 1
    net.bridge.bridge-nf-call-ip6tables: 1
  InstalledRelease: {current: d1 p1}
operations:
  - Limits of the kernel:
      - echo /proc/sys/fs/inotify/max_user_instances 128 8192 >>/var/lib/limits-before-k8sfromscratch
      - echo 8192 >/proc/sys/fs/inotify/max_user_instances
