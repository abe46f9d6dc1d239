"""Commands that answer questions about a cluster and change nothing: `kfs why`, `kfs what-if`, `kfs history`,
`kfs logs`, `kfs trace`. The last one runs another command, which can change something.

Each command has a module. `connection` connects it to the cluster, and prints its errors as one line.
"""
