"""A generated test of the memory that responses cost an apiserver. `tests.runners.response_memory` runs it.

The test sees the apiserver only from outside: its answers, and its process in /proc. A tenant stores objects, requests
them, and reads the responses fast, slowly or never. A case fails

    - if the peak of the process's resident memory grows by more than `trial.compute_limit_mb`,
    - if an administrator or another tenant meanwhile gets an error, or waits while the apiserver has nothing to do,
    - if a response ends properly but is incomplete or wrong, or if the apiserver logs a traceback.

    cases ─► dataset ─► links ─► trial ─► answers
    what     objects    the      memory   the content
    to do    and URLs   clients  and time of a response
"""
