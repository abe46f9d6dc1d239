"""Runs the program pyinfra, and displays its progress.

`run` starts it. In its process, `callbacks` sends `events`, which `progress` displays. `files` contains the
configuration that it reads.
"""
