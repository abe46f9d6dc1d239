"""The lab: creates machines on this computer, and deploys a cluster to them (`make lab`).

    `spec`          the configuration of the lab
    `providers`     creates the machines: containers of systemd-nspawn, or virtual machines
    `cluster`       deploys to them, for `make lab` and `kfs cluster`

`provisioning` contains the parts that a deployment to your own machines needs too.
"""
