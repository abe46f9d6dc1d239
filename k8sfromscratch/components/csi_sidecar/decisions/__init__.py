"""Decisions about the volumes, snapshots and capacity of a CSI driver. `core.volumes` describes all steps."""
