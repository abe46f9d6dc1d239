"""`pytest --kfs-cluster FILE`: runs a user's tests against a cluster on machines.

`plugin`      the options and the fixture `kfs_machines`. pytest loads it at each start, so it imports only `workers`.
`session`     creates the lab, returns to the snapshot, and reacts to failures. Only the option loads it.
`cluster`     the value of `kfs_cluster`, with `remote` for the API and `ingress` for HTTP
`machines`    the value of `kfs_machines`
`diagnosis`   the files that explain a failure
`commands`    runs `kfs`, because pyinfra must not patch the process of the tests
"""
