"""A container runtime: shows what a container is, and runs those of `kfs run`.

A container is a process that the kernel shows only a part of the machine. Read the modules in this order:

    specification      what describes a container
    layers, images     the files of an image, from an archive to directories; `registry` downloads them
    pull_process       keeps a download and its unpacking apart from the service
    namespaces         the part of the machine that a process sees
    control_group      how much of the machine it may use
    root               its own files, mounted from layers and volumes
    users, seccomp     who it is, and which system calls it may use
    program            the last steps before the program of the container starts
    child, terminal    its input and output
    supervisor         the process that holds a container: `frames` to clients, `log_file`, exit code
    sandbox            the process to which the common namespaces of a pod belong
    tasks              all steps together
    fork_server        how a supervisor starts in milliseconds
    run                runs the container of `kfs run`

`image_archive` reads the archives of Docker and other tools. The lab uses it too.

Containers and images are input of strangers, and the runtime is root. These rules protect the machine:

- A path that a container can change is opened relative to the container's root, by a function of the kernel that never
  leaves it (`linux.beneath`).
- Digests become paths and URLs, so one parser checks all documents of an image
  (`documents`). Only SHA-256 is supported.
- A registry can refer only to HTTP and HTTPS servers. A registry with HTTPS must also provide its tokens with HTTPS.
- The runtime mounts only in the container's namespace. No mount remains on the machine, not even after a crash. Only
  images that a client of CRI requests as volumes are mounted on the machine, until their sandbox is removed.
- No mount except a few files in `/dev` opens devices. A container therefore cannot reach a disk through a device file
  that it creates, unless it is privileged.
- The runtime executes Python from a read-only mount, and loads no module after it has entered a container. A container
  cannot change the programs of the machine through `/proc/self/exe`.
"""
