"""Makes one backup of a cluster. A timer of systemd starts it on each master, and each machine has an `agent`.

    `volumes` ─► the node's agent: `copy_job` ─► restic ─► another machine's agent: `repositories` ─► `stores`
    etcd ─► `etcd_tool` ─► snapshot ─┐
    keys, cluster file ──────────────┴─► `archive` (tar, gzip, age) ─► `stores` (directory or S3) ─► delete old ones

The archive names the copy of each volume, and has the key of their repositories. A master has only the archive's public
keys. `provisioning.backups` reads and restores them, and runs `hand_over` before a machine with repositories leaves.
"""
