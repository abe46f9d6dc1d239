about: without manifests and without a record, this host does not connect to the API
groups: [masters]
facts:
  CommandSucceeds: {k8sfromscratch-manifests: false}
operations: []
