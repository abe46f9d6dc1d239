about: the node is not Ready yet, and DNS does not respond
groups: [workers]
facts:
  CommandSucceeds: {all: false}
operations:
  - This machine's node is Ready:
      - wait up to 90 s for kubelet.service
  - The cluster's DNS answers by its Service address:
      - wait up to 90 s for kube-proxy.service
