"""Deploys for single tasks: `create`, `stored`, `restore` and `take_over`. Users' deploys also import `backup` here."""

from k8sfromscratch.roles.scheduled_backups import backup

__all__ = ["backup"]
