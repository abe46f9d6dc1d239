"""One member of an etcd cluster: replicates writes with Raft, stores them, and applies them. `engine` is the interface."""
