"""CRI server without a container daemon: runs pods with the package `native_runtime`.

    kubelet, flanneld ──CRI──► cri-native ──► fork server ──fork──► a supervisor for each container ──► its program
                                 │ runs the CNI plugins for each sandbox
                                 └ serves exec, attach and port-forward (SPDY)

`container_config` converts configurations of CRI to descriptions of containers. The modules `sandboxes`, `containers`,
`images` and `commands` contain the methods of CRI. All state is in files (`records`), and the supervisors continue
without this process. It can therefore end at any time.
"""
