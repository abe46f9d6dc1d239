"""The lab: creates machines on this computer, and deploys a cluster to them (`make lab`).

    `spec`          the configuration of the lab
    `providers`     creates the machines: containers of systemd-nspawn, or virtual machines
    `deployment`    runs pyinfra with `deploy.py`, which applies the `roles` to the machines

`provisioning` contains the parts that a deployment to your own machines needs too.
"""
