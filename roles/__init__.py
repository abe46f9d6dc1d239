"""Roles that machines can have. Each is a package with a `@deploy` function of the same name.

`deploy.py` assigns the roles to the machines. The *control host* is the machine that runs pyinfra with this file.

A role describes the desired state of a machine. The operations in `roles.lib` read the current state (facts), compare
it, and yield only the missing commands. A second run therefore yields none, and pyinfra's dry run shows exactly what
would change. `roles.lib.services` describes when services restart.
"""

from pkgutil import extend_path

if __name__ == "roles":
    # An editable installation also exposes this folder as `roles`, and before a user's folder of this name.
    __path__ = extend_path(__path__, __name__)[1:]
