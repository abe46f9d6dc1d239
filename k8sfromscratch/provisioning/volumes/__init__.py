"""Connects the shared storage, and moves volumes to other nodes and classes. `provisioning.backups` restores them."""
