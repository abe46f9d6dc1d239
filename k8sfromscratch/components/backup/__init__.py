"""Makes one backup of a cluster on a master. A timer of systemd starts it.

    etcd ─► `etcd_tool` ─► snapshot ─┐
    keys, cluster file ──────────────┴─► `archive` (tar, gzip, age) ─► `stores` (directory or S3) ─► delete old ones

The master has only public keys, so it cannot read its own backups. `provisioning.backups` reads and restores them.
"""
