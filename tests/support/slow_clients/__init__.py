"""The `cases` and the `servers` of `tests.runners.slow_clients`."""
