"""Moves the data of local volumes to other nodes. `provisioning.backups.volumes` saves and restores it."""
