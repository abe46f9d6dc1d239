"""Runs the program pyinfra, and displays its progress.

`run` starts it. In its process, `callbacks` sends `events`, which `progress` displays. `files` contains the script
that starts it, and the configuration that it reads.
"""
