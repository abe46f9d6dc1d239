about: both checks succeed, so there is nothing to wait for
groups: [workers]
facts:
  CommandSucceeds: {all: true}
operations: []
