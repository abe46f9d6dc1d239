"""Decisions about a cluster's keys, certificates and backups that both its machines and the provisioner make."""
