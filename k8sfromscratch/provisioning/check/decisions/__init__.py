"""Names the causes of a cluster's failures, each with its remedy. It leaves out what only follows from another cause.

    machines        power, clocks, disks, certificates, services and ports   read by SSH, so they need no API
    resources       the preflight's rules, kernel limits and name servers
    store           etcd's quorum, members and size
    deployments     interrupted and missed changes, and changes by hand
    objects         nodes, leaders and backups                               read from the API
    addons          the add-ons' workloads
    applications    webhooks, cordons, storage classes and waiting workloads
    pod_test_plan   what a test with pods can cover
    pod_tests       the results of this test, with `pod_network`
    clues           the files, rules and errors that explain a failed test
    api_view        the part of all this that a user with only a kubeconfig can see

`observations` has the input, and `findings` the result. `provisioning.check.diagnosis` reads the machines.
"""
