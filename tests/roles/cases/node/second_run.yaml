about: all services run with their current files
groups: [workers]
facts:
  Files: {all: as wanted}
  Units: {all: as wanted}
  CommandSucceeds: {all: true}
operations: []
