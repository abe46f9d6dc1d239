about: the service runs with its current files
groups: [masters]
facts:
  Files: {all: as wanted}
  Units: {all: as wanted}
operations: []
