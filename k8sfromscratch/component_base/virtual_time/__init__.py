"""An event `loop` whose time advances without waiting, and a `network` in memory, for runs that a seed repeats."""
