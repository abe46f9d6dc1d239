about: the registry runs
groups: [masters]
data: {registry: true}
facts:
  MissingPackages: []
  Files: {all: as wanted}
  Units: {all: as wanted}
  CommandSucceeds: {all: true}
operations: []
