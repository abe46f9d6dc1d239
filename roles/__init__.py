"""The roles that machines can have. Each is a recipe for one machine: its packages, files and services.

`deploy.py` assigns them to the machines. A role gets its `Machine` from the decorator, so a deploy just calls `etcd()`.
It imports no other role and no procedure. `k8sfromscratch.provisioning.operations` has the operations that it uses.
"""

from pkgutil import extend_path

if __name__ == "roles":
    # An editable installation also exposes this folder as `roles`, and before a user's folder of this name.
    __path__ = extend_path(__path__, __name__)[1:]
