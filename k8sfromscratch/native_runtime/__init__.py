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
"""
