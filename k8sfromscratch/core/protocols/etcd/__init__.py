"""The values and messages of etcd's API, for its server and its clients."""
