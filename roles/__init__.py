"""Roles that machines can have. Each is a package with a function of the same name, a pyinfra deploy.

`cluster.py` assigns the roles to the machines. The *control host* is the machine that runs pyinfra.

A role describes the desired state of a machine. The operations in `roles.lib` read the current state (facts), compare
it, and yield only the missing commands. A second run therefore yields none, and a dry run shows what would change
(`roles.lib.plan`). `roles.lib.services` describes when services restart.
"""

from pkgutil import extend_path

if __name__ == "roles":
    # An editable installation also exposes this folder as `roles`, and before a user's folder of this name.
    __path__ = extend_path(__path__, __name__)[1:]
