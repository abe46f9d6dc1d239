"""The multi-version key-value store of etcd, without disk and network. `engine` stores and replicates its data."""
