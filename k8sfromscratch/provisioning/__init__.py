"""What every deployment needs, in the lab and on your own machines. The `roles` use this package.

    `settings`, `ip_families`, `registries`    check the settings of a cluster
    `own_machines`, `own_connector`, `openssh` read the list of your own machines, and connect to them with SSH
    `artifacts`                                builds the files that the machines get
    `paths`, `shell`                           directories and programs of the control host

The machine that runs pyinfra is the *control host*.
"""
