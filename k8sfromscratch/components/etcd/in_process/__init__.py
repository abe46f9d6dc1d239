"""etcd's store in the process of its client, in memory or on disk, for the embedded cluster."""
