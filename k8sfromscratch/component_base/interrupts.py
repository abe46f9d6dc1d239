"""Makes programs that clean up after Ctrl-C do the same after SIGTERM, and also if a shell started them in the
background.

A shell starts a background job with SIGINT ignored, and every process that the job starts inherits this. Python then
installs no handler, so Ctrl-C has no effect on the job. Services do not need this module: `component_base.service` handles
both signals in their event loop.
"""

import signal


def raise_on_signals() -> None:
    """Makes SIGINT and SIGTERM raise KeyboardInterrupt in the main thread. Call it from the main thread."""
    for which in (signal.SIGINT, signal.SIGTERM):
        signal.signal(which, signal.default_int_handler)
