"""One run on a cluster (`deployment`), with the cluster's keys, lock and known machines on the control host."""
