"""Helpers that several tests share. Subject: cluster, component names."""

COMPONENTS = (
    "api_address",
    "apiserver",
    "backup",
    "balancer",
    "controller_manager",
    "dns",
    "etcd",
    "flannel",
    "kubelet",
    "local_volumes",
    "log_collector",
    "proxy",
    "scheduler",
)
