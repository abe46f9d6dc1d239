self-hosted-runner:
  labels: [libvirt]
