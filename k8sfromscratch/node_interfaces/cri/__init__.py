"""The kubelet's interface to container runtimes (`interface`), and the client for containerd (`cri`)."""
