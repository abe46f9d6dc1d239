about: containerd is not installed
groups: [workers]
facts:
  MissingPackages: all
  ContainerdImages: {}
  Files: {all: absent}
  Units: {all: absent}
  CommandSucceeds: {ctr version: false}
operations:
  - The runtime's packages:
      - finish an interrupted dpkg
      - apt-get update
      - install containerd runc containernetworking-plugins
  - containerd's configuration:
      - write /etc/containerd/config.toml 600 root:root
  - containerd:
      - write /etc/systemd/system/containerd.service 600 root:root
      - systemctl --quiet --no-reload enable containerd.service
      - systemctl daemon-reload
      - systemctl restart containerd.service
  - containerd is healthy:
      - wait up to 60 s for containerd.service
  - Images:
      - import busybox.tar
