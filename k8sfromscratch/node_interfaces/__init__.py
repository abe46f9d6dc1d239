"""The gRPC interfaces between the kubelet and other programs of its node.

    `cri`               container runtimes
    `csi`               storage drivers
    `device_plugins`    device plugins
    `dra`               drivers for dynamic resource allocation

Drivers for CSI and DRA register with the kubelet through `plugin_registration`.
"""
