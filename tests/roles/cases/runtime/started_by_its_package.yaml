about: the package started containerd with its own unit and configuration
groups: [workers]
facts:
  MissingPackages: []
  ContainerdImages: {}
  Files: {all: changed}
  Units: {containerd.service: {wanted: true, inputs: ''}}
  CommandSucceeds: {ctr version: true}
operations:
  - containerd's configuration:
      - write /etc/containerd/config.toml 600 root:root
  - containerd:
      - write /etc/systemd/system/containerd.service 600 root:root
      - systemctl daemon-reload
      - systemctl restart containerd.service
  - Images:
      - import busybox.tar
