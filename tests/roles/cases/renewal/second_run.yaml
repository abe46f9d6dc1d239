about: the timer runs
groups: [masters]
facts:
  Files: {all: as wanted}
  Units: {all: as wanted}
operations: []
