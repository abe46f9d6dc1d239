"""Controllers of nodes: their pod ranges, health and taints, and the eviction of their pods."""
