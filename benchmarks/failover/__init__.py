"""The parts of `bench_failover`: the lab with its applications, the trials, and the program of the calling pods."""
