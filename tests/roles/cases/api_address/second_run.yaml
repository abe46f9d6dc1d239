about: the service runs as wanted
groups: [masters]
data: {api_virtual_address: 192.0.2.10}
facts:
  CommandSucceeds: {all: true}
  Files: {all: as wanted}
  Units: {all: as wanted}
operations: []
