about: all objects match their manifests
groups: [masters]
facts:
  Files: {all: as wanted}
  UnappliedObjects: []
operations: []
