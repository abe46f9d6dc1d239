"""Makes the cluster's machines those of the inventory: `changes` has the procedures, and the other modules their steps."""
