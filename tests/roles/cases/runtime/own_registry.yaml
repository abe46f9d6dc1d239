about: the cluster has a registry, which containerd must trust
groups: [workers]
data: {registry: true}
facts:
  MissingPackages: []
  ContainerdImages: {docker.io/library/busybox:latest: 'sha256:1'}
  Files: {/etc/systemd/system/containerd.service: as wanted, all: absent}
  Units: {all: as wanted}
  CommandSucceeds: {all: true}
operations:
  - containerd's configuration:
      - write /etc/containerd/config.toml 600 root:root
      - write /etc/containerd/registries-HASH/192.0.2.11:5000/ca.crt 600 root:root
