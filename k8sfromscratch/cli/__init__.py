"""The command `kfs`. `main` parses the command line and calls the module or package of the subcommand.

Each subcommand imports its libraries only when it runs, so that `kfs --help` and `kfs up` start fast.
"""
