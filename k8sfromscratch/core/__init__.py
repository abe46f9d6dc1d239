"""The decisions of all components, as functions and state machines without side effects.

`components` reads the state of the cluster, calls this package, and acts on the results. Time and random numbers are
arguments.

The decisions of one component are in the package with its name: `apiserver`, `etcd`, `controllers`, `scheduler`,
`kubelet` and `dns`. `explain` calls them for `kfs why`. All other modules contain rules that several components share.
"""
