"""The `cases` and the `servers` of `tests.runners.slow_clients`. `response_memory` uses the same servers."""
