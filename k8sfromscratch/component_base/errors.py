"""Exceptions that end a process with a one-line message instead of a traceback.

    Fatal
    ├── StartError      a component cannot start with its configuration
    ├── TlsError        a certificate or key cannot be used (component_base.tls.contexts)
    ├── KubeconfigError a kubeconfig cannot be used (client.kubeconfig)
    └── LostLease       a leader lost its lease (client.leader_election)

`component_base.flags.FlagError` is not in this tree because a wrong flag has its own exit code.
"""


class Fatal(Exception):
    """Ends the program. The message states what is wrong, in which file or flag, and how to correct it."""


class StartError(Fatal):
    pass


class TlsError(Fatal):
    """A certificate or key is missing or cannot be used. The message names the file."""
