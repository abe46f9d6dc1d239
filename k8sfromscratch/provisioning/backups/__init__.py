"""Backups and restores on the control host. `components.backup` describes the files, and writes the scheduled ones.

`backups`, `restore`, `take_over`   the procedures; `volumes` has their steps for the files of local volumes
`opening`, `stored`                 open, write, list and fetch backups
`verification`, `volume_archives`   check that a restore can bring everything back
`restored_data`                     builds etcd's new database
"""
