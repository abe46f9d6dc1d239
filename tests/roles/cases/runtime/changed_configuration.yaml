about: a user changed config.toml; it is corrected, and containerd does not restart because it runs with ours
groups: [workers]
facts:
  MissingPackages: []
  ContainerdImages: {docker.io/library/busybox:latest: 'sha256:1'}
  Files: {/etc/containerd/config.toml: changed, all: as wanted}
  Units: {all: as wanted}
  CommandSucceeds: {all: true}
operations:
  - containerd's configuration:
      - write /etc/containerd/config.toml 600 root:root
