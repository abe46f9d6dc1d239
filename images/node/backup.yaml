# Copies the files of volumes. Only the machines of a cluster with scheduled backups get it.
packages: [restic]
keep: [usr/bin/restic]
