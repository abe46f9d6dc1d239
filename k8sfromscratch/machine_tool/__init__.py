"""The program with which the control host reads and changes a machine that has our Python environment.

    control host: `Remote` ─► python TOOL nodes.drain < arguments as JSON ─► `main` ─► the result as JSON

    facts            the release, etcd's members and the nodes, in one call
    releases         switches to new code and units, and back
    probe            waits until services are healthy
    members, store   changes the members of etcd; reads its content and snapshots. `etcd_file` needs no running member
    nodes, objects   drains and removes nodes; applies the add-ons. Both use the client in `api`
    apply            writes objects with server-side apply. `hand_changes` decides which changes of an add-on stay
    workloads        reads how ready the workloads are, and records that before a disruption
    volumes          moves the object of a local volume, and hashes its files. `volume_patch` updates a copy of them
    examination      reads the machine for a diagnosis, with its `limits`. After a failure, `clues` reads more
    cluster_objects  reads the API for a diagnosis, with `application_objects`
    pod_test         runs pods for a diagnosis
    cluster_state    collects objects for a bug report
    packages         lists the software of the machine and of its images
    waiting          repeats an attempt until a deadline, also for the control host

`packing` builds a zip application that contains all our modules that the tool imports. It therefore works with any
installed release, and also while the installed code is being replaced.
"""
