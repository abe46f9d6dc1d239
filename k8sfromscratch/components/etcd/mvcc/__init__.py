"""The multi-version key-value store of etcd, without disk and network. `storage` stores and replicates its data."""
