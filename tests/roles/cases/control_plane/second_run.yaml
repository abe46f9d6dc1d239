about: all three services run with their current files
groups: [masters]
facts:
  Files: {all: as wanted}
  Units: {all: as wanted}
  CommandSucceeds: {all: true}
operations: []
