"""The provisioner: installs Kubernetes on machines, and operates it. The machine that runs it is the *control host*.

Each feature has one folder with its procedures. Its pure decisions are in `decisions`, and its commands in `commands`.

    `preflight`   checks all machines before any of them is changed
    `rollout`     restarts, upgrades, rollbacks and reboots
    `members`     machines that join and leave, and etcd's members
    `keys`        the cluster's keys, their copies and their rotation
    `backups`     backups and restores
    `volumes`     moves local volumes to other nodes
    `manifests`   the user's manifests and charts
    `images`      copies container images to the nodes
    `check`       finds the causes of failures

All features use these parts:

    `cluster`                    the cluster file, the state on the control host, and one run (`Deployment`)
    `operations`, `connections`  what roles do on one machine, and the way to the machines
    `artifacts`                  builds the files that the machines get
    `providers`                  creates machines: the lab
    `runner`, `managed`          start pyinfra
    `commands`                   the arguments of `kfs cluster`, and the commands that belong to no single feature

A procedure does what needs an order between machines. It is plain Python: a module of `decisions` decides, and each
machine's `Remote` acts. `deploy.py` and `k8sfromscratch.tasks` place the procedures between the roles.
"""
