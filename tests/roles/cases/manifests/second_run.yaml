about: an empty list needs no connection either
groups: [masters]
data: {manifests: "[]", prune: true}
facts:
  CommandSucceeds: {k8sfromscratch-manifests: false}
operations: []
