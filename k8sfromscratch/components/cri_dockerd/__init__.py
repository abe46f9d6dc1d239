"""CRI server for Docker: lets the kubelet, which supports only CRI, run pods with dockerd.

    kubelet, flanneld ──CRI──► cri-dockerd ──HTTP──► dockerd ──► containerd ──► runc
                                 │ runs the CNI plugins for each sandbox
                                 │ copies the containers' logs to the files of the kubelet
                                 └ serves exec, attach and port-forward (SPDY)

`docker_config` converts configurations of CRI to those of Docker, and `docker_state` the observed state back. The
modules `sandboxes`, `containers` and `images` contain the methods of CRI. All state is in Docker, in labels of the
containers, and in the results of the CNI plugins. The process can therefore end at any time.

It is not a part of the kubelet, because flanneld and `crictl` also need CRI.

`docker ps` on a machine shows the containers of the pods as `k8s_CONTAINER_POD_NAMESPACE_UID_ATTEMPT`. Restarts of
`docker` and `cri-dockerd` stop no pod and lose no exit code. Docker loses the last output of a container that ends
while `docker` is stopped.
"""
