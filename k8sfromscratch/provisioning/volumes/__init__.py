"""The data of local volumes: `moves` moves them to other nodes, and `backups` saves and restores them."""
