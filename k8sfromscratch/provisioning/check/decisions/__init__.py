"""Names the causes of a cluster's failures, each with its remedy. It leaves out what only follows from another cause.

    machines        power, clocks, disks, certificates, services and ports   read by SSH, so they need no API
    store           etcd's quorum, members and size
    deployments     interrupted and missed changes, and changes by hand
    objects         nodes, add-ons and backups                               read from the API
    pod_tests       the results of a pod on each node
    api_view        the part of all this that a user with only a kubeconfig can see

`observations` has the input, and `findings` the result. `provisioning.check.diagnosis` reads the machines.
"""
