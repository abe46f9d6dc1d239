"""Snapshots of a lab: copies of its stopped machines and of its keys.

    running lab ── `quiet` ─► stopped machines ── `operations`, the provider's store ─► `catalog` ◄─► `archive`

A restored cluster has the addresses and keys of the saved one, and boots like a cluster after a clean shutdown.

In `save`, containers get SIGTERM and 10 s to end. As after a reboot, all pods restart: their memory is not saved, and a
running pod with `restartPolicy: Never` ends. Machines of libvirt are only paused, and keep their memory. Snapshots are
in the folder `snapshots` of the state directory. Those of nspawn machines also need layers in the cache, and those of
docker machines need the images `k8sfromscratch/snapshot-*`. Without these, only an exported file can be restored.

A restored cluster can have another `name`, `memory_mb`, `ports`, `first_host_port` and `shared_directory`. It gets
these from the cluster file, if there is one. With libvirt, it can also have other hosts and `cpus`.

`restore` changes nothing if the addresses are in use, or if the cluster file has other values for them or for the
remaining fixed settings. Other settings, such as the number of workers, are those of the snapshot until the next
`kfs cluster apply`. That command also installs the present release of this project, if another one has saved the
snapshot.

A `shared_directory` that the user has chosen is not a part of the snapshot. Certificates expire in a snapshot too,
unless it is restored, deployed and saved again in time.
"""
