about: the first master's node and DNS respond, but an add-on's pod still starts
groups: [masters]
facts:
  CommandSucceeds: {kubelet.service run: false, all: true}
operations:
  - The add-ons' pods are available:
      - wait up to 120 s for kubelet.service
