"""The command `kfs`. `main` has the table of its commands, and describes how to add one."""
