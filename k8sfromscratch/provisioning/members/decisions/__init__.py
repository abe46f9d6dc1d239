"""Pure decisions: which machines and members of etcd join or leave, and in which order."""
