"""What every deployment needs, in the lab and on your own machines. The `roles` use this package.

    `cluster`                    the settings, the keys and the machines of a cluster
    `operations`, `procedures`   what roles do on one machine, and steps that need an order between machines
    `connections`                reaches the machines with SSH
    `runner`, `managed`          start pyinfra for `kfs cluster`
    `artifacts`, `backup`        build the files that the machines get, and open backups
    `paths`, `shell`             directories and programs of the control host

The machine that runs pyinfra is the *control host*.
"""
